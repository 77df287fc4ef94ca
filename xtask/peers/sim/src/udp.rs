//! The UDP ping-pong, for any simulator whose sockets have tokio's interface.

macro_rules! udp {
    ($socket:path, $sleep:path) => {
        async fn server() {
            let socket = <$socket>::bind("0.0.0.0:9000").await.expect("the port should be free");
            let mut buf = [0; 8];
            loop {
                let (len, from) =
                    socket.recv_from(&mut buf).await.expect("receiving a datagram should succeed");
                socket.send_to(&buf[..len], from).await.expect("sending a datagram should succeed");
            }
        }

        async fn client(peer: String, port: u16, rounds: u64) {
            let socket = <$socket>::bind(("0.0.0.0", port)).await.expect("the port should be free");
            $sleep(std::time::Duration::from_millis(1)).await;
            let mut buf = [0; 8];
            for round in 0..rounds {
                socket
                    .send_to(&round.to_le_bytes(), (&*peer, 9000))
                    .await
                    .expect("sending a datagram should succeed");
                socket.recv_from(&mut buf).await.expect("receiving a datagram should succeed");
                assert_eq!(buf, round.to_le_bytes());
            }
        }
    };
}

pub(crate) use udp;
