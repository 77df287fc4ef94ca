//! The TCP ping-pong, for any simulator whose sockets have tokio's interface.

macro_rules! tcp {
    ($listener:path, $stream:path, $spawn:path, $sleep:path) => {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

        async fn echo(mut stream: $stream) {
            let mut buf = [0; 8];
            while stream.read_exact(&mut buf).await.is_ok() {
                stream.write_all(&buf).await.expect("writing to the connection should succeed");
            }
        }

        async fn server() {
            let listener = <$listener>::bind("0.0.0.0:9000").await.expect("the port should be free");
            loop {
                let (stream, _) = listener.accept().await.expect("accepting a connection should succeed");
                drop($spawn(echo(stream)));
            }
        }

        async fn client(peer: String, rounds: u64) {
            $sleep(std::time::Duration::from_millis(1)).await;
            let mut stream =
                <$stream>::connect((&*peer, 9000)).await.expect("the peer should accept the connection");
            let mut buf = [0; 8];
            for round in 0..rounds {
                stream
                    .write_all(&round.to_le_bytes())
                    .await
                    .expect("writing to the connection should succeed");
                stream.read_exact(&mut buf).await.expect("reading the reply should succeed");
                assert_eq!(buf, round.to_le_bytes());
            }
        }
    };
}

pub(crate) use tcp;
