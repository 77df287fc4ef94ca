//! Clients whose operations a built-in model judges.

use std::io;
use std::time::Duration;

use seedbed::net::UdpSocket;
use seedbed::time::{sleep, timeout};
use seedbed::{Failure, NamedClient, Node, Testbed};

/// Counts in memory, so a restart repeats its ids.
async fn counter(_: Node) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    for id in 0_u64.. {
        let (_, from) = socket.recv_from(&mut []).await?;
        socket.send_to(&id.to_le_bytes(), from).await?;
    }
    Ok(())
}

async fn ask_for_ids(mut client: NamedClient) {
    loop {
        let request = async {
            let (socket, mut id) = (UdpSocket::bind("0.0.0.0:0").await?, [0; 8]);
            socket.send_to(&[], "n1:4000").await?;
            timeout(Duration::from_millis(100), socket.recv_from(&mut id)).await??;
            Ok::<_, Failure>(u64::from_le_bytes(id).into())
        };
        let _ = client.call("generate", (), request).await;
        sleep(Duration::from_millis(50)).await;
    }
}

#[seedbed::test(nodes = 1, seeds = 0..3, faults = "none")]
fn ids_of_a_counter_are_unique_without_faults(bed: &mut Testbed) {
    bed.servers(counter);
    bed.clients_of_model("unique-ids", ask_for_ids);
}

#[seedbed::test(nodes = 1, faults = "any", set = "swarm.kinds=[\"kill\"]", set = "swarm.on=1", shrink_for = Duration::from_nanos(1))]
#[should_panic(expected = "and so did generate by c")]
fn ids_of_a_counter_repeat_after_a_kill(bed: &mut Testbed) {
    bed.servers(counter);
    bed.clients_of_model("unique-ids", ask_for_ids);
}
