//! The lines that subscriptions write to the log file.

use std::sync::{Arc, Mutex};

use futures::FutureExt;
use peerglass_net::subscriptions::Publication;
use peerglass_net::{Config, Net, Settings, Tier, TransportInfo, World};
use peerglass_record::json::put_record;
use peerglass_record::{Capture, Record, Recorder};
use tempfile::TempDir;

use super::Scene;
use super::jobs::worker;

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<u8>>>);

impl Recorder for Lines {
    fn wants(&self) -> Capture {
        Capture::Operations
    }

    fn record(&mut self, record: &Record) {
        put_record(&mut self.0.lock().unwrap(), record);
    }
}

impl Lines {
    fn scene(&self) -> Scene {
        let lan = TransportInfo::new("lan", Tier::Direct);
        let lines = Box::new(self.clone());
        Scene::of(World::with(1, vec![lan], Config::default(), lines))
    }

    fn count(&self, name: &str) -> usize {
        let lines = self.0.lock().unwrap();
        let name = format!("{name:?}");
        String::from_utf8_lossy(&lines).matches(&name).count()
    }
}

async fn open(folder: &TempDir) -> Net {
    let settings = Settings::new(folder.path().join("peer")).transports(["websocket"]);
    let settings = settings.unwrap().log(folder.path().join("log"));
    settings.start().await.unwrap()
}

fn count_logged(folder: &TempDir, name: &str) -> usize {
    let lines = std::fs::read_to_string(folder.path().join("log")).unwrap();
    lines.matches(&format!("{name:?}")).count()
}

#[tokio::test]
async fn a_lost_job_and_a_missed_publication_write_no_kind_of_line_that_a_release_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let net = open(&folder).await;
    assert_eq!(net.publish("t", "unheard").await, Ok(0));
    let jobs = net.subscribe(worker(1)).await.unwrap();
    assert_eq!(net.publish("t", "a").await, Ok(1));
    assert!(jobs.next().await.is_some());
    jobs.close();
    let jobs = net.subscribe(worker(1)).await.unwrap();
    jobs.next().await.unwrap().accept();
    net.close().await;
    let names = [
        "publication_missed",
        "begun",
        "notice",
        "begin",
        "may_begin",
    ];
    let counts = names.map(|name| count_logged(&folder, name));
    assert_eq!(counts, [0, 2, 0, 0, 0]);
}

#[test]
fn drain_does_not_make_a_warning_repeat() {
    let lines = Lines::default();
    let mut scene = lines.scene();
    scene.contact("away");
    scene.world.crash("away");
    for _ in 0..3 {
        assert_eq!(scene.publish("t", "a"), 0);
        scene.run(scene.publisher.clone().drain()).unwrap();
    }
    assert_eq!([lines.count("unknown"), lines.count("warning")], [3, 1]);
}

#[tokio::test]
async fn a_transient_publication_that_follows_the_stop_is_handled_or_refused() {
    let folder = tempfile::tempdir().unwrap();
    let net = open(&folder).await;
    let _all = net.subscribe(">").await.unwrap();
    let publish = |text| net.publish_with(Publication::new("t", text).transient());
    assert_eq!(publish("a").await, Ok(1));
    // Cancelling the call stops the peer.
    net.clone().close().now_or_never();
    let published = 1 + publish("b").await.unwrap_or(0);
    net.closed().await;
    assert_eq!(count_logged(&folder, "publish"), published);
}

#[test]
fn only_the_full_account_has_the_reasons_that_a_release_lacks() {
    let lines = Lines::default();
    let mut scene = lines.scene();
    let publisher = scene.publisher.clone();
    assert_eq!(scene.publish("t", "no subscriber"), 0);
    scene.contact("away");
    scene.world.crash("away");
    assert_eq!(scene.publish("t", "unknown"), 0);
    let totals = ["publications_missed_total", "publications_dropped_total"];
    assert_eq!(totals.map(|name| scene.metric(&publisher, name)), [1, 2]);
    let names = ["publication_missed", "unknown", "no_subscriber"];
    assert_eq!(names.map(|name| lines.count(name)), [1, 1, 0]);
}

#[test]
fn a_publication_without_a_subscriber_is_a_warning_once_a_stranger_has_tried_to_subscribe() {
    let lines = Lines::default();
    let mut scene = lines.scene();
    let stranger = scene.world.open("stranger");
    scene.wait(5);
    assert_eq!((scene.publish("t", "a"), lines.count("warning")), (0, 0));
    stranger.add(scene.publisher.card());
    let _jobs = scene.subscribe(&stranger, worker(1));
    assert_eq!((scene.publish("t", "a"), lines.count("warning")), (0, 1));
}
