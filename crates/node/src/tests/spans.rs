//! A line that an actor logs names its call, trunk or gateway.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use super::supervision::{media, probed_trunk};
use super::{Bench, Peer};
use crate::calls::actor::media::Msg;
use crate::lock;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Log {
    fn contains(&self, text: &str) -> bool {
        String::from_utf8_lossy(&lock(&self.0)).contains(text)
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        lock(&self.0).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// One test for all actors, because a process has one subscriber.
#[tokio::test]
async fn a_line_of_an_actor_names_its_call_or_trunk() {
    let log = Log::default();
    let writer = log.clone();
    tracing_subscriber::fmt()
        .with_env_filter("node=debug")
        .with_writer(move || writer.clone())
        .with_target(false)
        .with_ansi(false)
        .init();
    let pbx = Peer::bind(SocketAddr::from(([127, 0, 0, 4], 0))).await;
    let bench = Bench::beside(None).await;
    let trunk = probed_trunk("pbx", &pbx, "1s") + "probe.down_after = 1\n";
    bench.apply_with_media("anchored", &trunk).await;

    let (request, from) = pbx.expect_from("OPTIONS ").await;
    pbx.refuse(from, &request, "503 Service Unavailable", "")
        .await;
    let call = bench.answered("logged").await.call;
    let session = media(&bench, call);
    let thread = bench.node.parts.calls.of(call).expect("live");
    thread.run_on_thread(move |_| session.send(Msg::Panic));

    for line in [
        "party{trunk=pbx}: the target is down".to_owned(),
        format!("call{{call={call}}}: answered call={call}"),
        format!("media{{call={call}}}: a call or media actor failed"),
    ] {
        bench.until(&line, || log.contains(&line)).await;
    }
}
