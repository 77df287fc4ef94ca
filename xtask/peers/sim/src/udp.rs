//! The program that sends datagrams, for whoever has sockets in the shape of tokio's: only their names differ.

macro_rules! udp {
    ($socket:path, $sleep:path) => {
        async fn server() {
            let socket = <$socket>::bind("0.0.0.0:9000").await.expect("a free port");
            let mut buf = [0; 8];
            loop {
                let (len, from) = socket.recv_from(&mut buf).await.expect("nothing fails");
                socket.send_to(&buf[..len], from).await.expect("nothing fails");
            }
        }

        async fn client(peer: String, port: u16, rounds: u64) {
            let socket = <$socket>::bind(("0.0.0.0", port)).await.expect("a free port");
            $sleep(std::time::Duration::from_millis(1)).await;
            let mut buf = [0; 8];
            for round in 0..rounds {
                socket.send_to(&round.to_le_bytes(), (&*peer, 9000)).await.expect("nothing fails");
                socket.recv_from(&mut buf).await.expect("nothing fails");
                assert_eq!(buf, round.to_le_bytes());
            }
        }
    };
}

pub(crate) use udp;
