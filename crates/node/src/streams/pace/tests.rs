//! Runs the block exchange over the node's limits and frame deadlines, in virtual time. Pipes stand
//! in for connections, and zeros for the bytes of each message.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::channel::mpsc;
use futures::{AsyncRead, StreamExt, TryStreamExt};
use peerglass_core::wire::put_frame;
use peerglass_core::{Cx, Effect, Peer, PeerKeys, Protocol, Rng, Time};
use peerglass_transfer::internal::TransferExt;
use peerglass_transfer::{Cid, Config, Event, Local, Message, Transfer, wire};
use test_support::sized;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::*;
use crate::rate::{Rate, Rates};
use crate::streams::backlog::Backlog;
use crate::streams::frame::{Budget, FrameReader};

const MIB: u32 = 1 << 20;
const SENDER: Peer = Peer(0);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bottleneck {
    /// The sender's `--up`.
    Up,
    /// Each receiver's `--down`.
    Down,
    /// The sender's link, whose rate no peer knows.
    Link,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    bottleneck: Bottleneck,
    rate: u64,
    size: u32,
    receivers: u32,
    meet: bool,
}

#[tokio::test(start_paused = true)]
async fn all_receivers_of_a_slow_transfer_finish_with_few_duplicates() {
    let sizes = sized(vec![MIB + 123], vec![300 << 10, MIB, MIB + 123, 5 * MIB]);
    for bottleneck in [Bottleneck::Up, Bottleneck::Down, Bottleneck::Link] {
        for (rate, meet) in [(20, true), (20, false), (200, true), (200, false)] {
            for receivers in sized(vec![3], vec![1, 2, 3, 5, 12]) {
                for &size in &sizes {
                    let rate = rate << 10;
                    let case = Case {
                        bottleneck,
                        rate,
                        size,
                        receivers,
                        meet,
                    };
                    let (time, sent) = case.run().await;
                    let copies = f64::from(receivers);
                    let blocks = (f64::from(size) / f64::from(MIB)).max(1.0);
                    let rounds = copies.log2().ceil() + f64::from(meet);
                    let most = copies.min(match bottleneck {
                        // The sender begins only one more copy before the first one spreads.
                        Bottleneck::Up if meet => 2.0,
                        // The links allow 1, but the sender finds that out by doubling its uploads
                        // with each block. A last block from a member takes one more round.
                        Bottleneck::Down => 1.0 + rounds / blocks,
                        _ => copies,
                    });
                    assert!((0.95..1.1 * most).contains(&time), "{time} {case:?}");
                    assert!(sent < 1.1 * copies, "{sent} {case:?}");
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_frame_times_out_below_the_slowest_rate_and_soon_after_a_stall() {
    for (rate, is_in_time) in [(500, true), (490, false)] {
        let mut pace = Pace::new(None, Instant::now() + 10 * SECOND);
        for _ in 0..1000 {
            sleep(SECOND).await;
            pace.on_progress(rate);
        }
        assert_eq!(pace.deadline > Instant::now(), is_in_time);
    }
    let began = Instant::now();
    let (mut writer, _reader) = pipe(Arc::default());
    let mut pace = Pace::new(None, began + 10 * SECOND);
    let written = pace.write(&mut writer, &vec![0; MIB as usize]).await;
    std::assert_matches!(written, Err(FrameError::Slow));
    assert_eq!(began.elapsed().as_secs(), 10);
}

type Call = Box<dyn FnOnce(&mut Transfer, &mut Cx<'_, Transfer>) + Send>;

/// The queue of inputs for one peer's protocol.
#[derive(Clone)]
struct Inbox(Peer, UnboundedSender<(Peer, Call)>);

impl Inbox {
    fn call(&self, call: impl FnOnce(&mut Transfer, &mut Cx<'_, Transfer>) + Send + 'static) {
        let _ = self.1.send((self.0, Box::new(call)));
    }
}

struct Host {
    transfer: Transfer,
    store: BTreeMap<Cid, Local>,
    inbox: Inbox,
    rates: Rates,
    link: Arc<Limit>,
}

impl Case {
    /// Returns the time until the last receiver is done, and the bytes of all blocks that were
    /// sent. Both are multiples of those for one copy.
    async fn run(self) -> (f64, f64) {
        // The settings of `peerglass get`.
        let config = Config {
            patience: 90 * SECOND,
            patience_alone: 90 * SECOND,
            retry_max: 5 * SECOND,
            ..Config::for_streams()
        };
        let (inputs, mut calls) = unbounded_channel();
        let (root, blocks) = file(self.size);
        let inboxes = (0..=self.receivers).map(|it| Inbox(Peer(it), inputs.clone()));
        let mut hosts = Vec::from_iter(inboxes.map(|it| self.host(it, root)));
        hosts[0].store.clone_from(&blocks);
        let mut tasks = JoinSet::new();
        let mut streams = BTreeMap::new();
        let began = Instant::now();
        let mut rng = Rng::new(1);
        let mut done = 0;
        let mut sent = 0;
        while done < self.receivers {
            let (me, call) = calls.recv().await.unwrap();
            while let Some(ended) = tasks.try_join_next() {
                assert!(ended.is_ok(), "{self:?}");
            }
            let mut effects: Vec<Effect<Transfer>> = Vec::new();
            let now = Time::from_secs(9) + began.elapsed();
            let known = PeerKeys::derived(1);
            let mut cx = Cx::new(now, me, &config, known, &mut rng, &mut effects);
            call(&mut hosts[me.index()].transfer, &mut cx);
            for effect in effects {
                let host = &mut hosts[me.index()];
                match effect {
                    Effect::Send { to, message } => {
                        sent += message.block_bytes();
                        let open = || connect(&hosts[me.index()], &hosts[to.index()], &mut tasks);
                        let stream = streams.entry((me, to)).or_insert_with(open);
                        stream.send(message).unwrap();
                    }
                    Effect::Wake { delay, timer } => {
                        let inbox = host.inbox.clone();
                        tasks.spawn(async move {
                            sleep(delay).await;
                            inbox.call(move |it, cx| it.on_timer(timer, cx));
                        });
                    }
                    Effect::Event(event) => match *event {
                        Event::Lookup { cid } => {
                            let found = host.store.get(&cid).cloned();
                            host.inbox.call(move |it, cx| it.local(cid, found, cx));
                        }
                        Event::Arrived { cid, .. } => {
                            host.store.insert(cid, blocks[&cid].clone());
                        }
                        Event::Done { .. } => done += 1,
                        Event::WantSources { .. } => {}
                        failure => panic!("{failure:?} {self:?}"),
                    },
                    Effect::Step(_) => {}
                }
            }
        }
        assert!(hosts.iter().all(|it| it.store == blocks));
        let size = f64::from(self.size);
        let time = began.elapsed().as_secs_f64() * self.rate as f64 / size;
        (time, sent as f64 / size)
    }

    /// Creates the sender, or a receiver that begins to fetch `root`.
    fn host(self, inbox: Inbox, root: Cid) -> Host {
        let rates = Rates::default();
        let link = Arc::<Limit>::default();
        let rate = Some(Rate::new(self.rate).unwrap());
        match (self.bottleneck, inbox.0 == SENDER) {
            (Bottleneck::Up, true) => rates.up.set(rate),
            (Bottleneck::Link, true) => link.set(rate),
            (Bottleneck::Down, false) => rates.down.set(rate),
            _ => {}
        }
        let mut transfer = Transfer::default();
        transfer.set_upload_limit(rates.up.get().map(Rate::bytes));
        if inbox.0 != SENDER {
            inbox.call(move |it, cx| {
                let fetch = it.fetch(root, &[SENDER], cx);
                it.rarest_first(fetch);
                let others = (1..=self.receivers).filter(|_| self.meet);
                it.neighbours(&Vec::from_iter(others.map(Peer)), cx);
            });
        }
        let store = BTreeMap::new();
        Host {
            transfer,
            store,
            inbox,
            rates,
            link,
        }
    }
}

/// Returns the root and the blocks of a file.
fn file(size: u32) -> (Cid, BTreeMap<Cid, Local>) {
    let cid = |codec: u8, number: u32| {
        let bytes = [&[1, codec, 0x12, 32][..], &[number as u8; 32]].concat();
        Cid::try_from(&bytes[..]).unwrap()
    };
    let mut blocks = BTreeMap::from_iter((0..size.div_ceil(MIB)).map(|number| {
        let size = MIB.min(size - number * MIB);
        let links = Vec::new();
        (cid(0x55, number), Local { size, links })
    }));
    let links = Vec::from_iter(blocks.keys().copied());
    let root = if size > MIB { cid(0x70, 0) } else { links[0] };
    blocks.entry(root).or_insert(Local { size: 100, links });
    (root, blocks)
}

/// Starts both ends of a stream, which panic if a frame times out.
fn connect(from: &Host, to: &Host, tasks: &mut JoinSet<()>) -> UnboundedSender<Message> {
    let (queue, mut queued) = unbounded_channel::<Message>();
    let (contents, mut content) = unbounded_channel();
    let (mut writer, reader) = pipe(Arc::clone(&from.link));
    let inbox = from.inbox.clone();
    let up = Arc::clone(&from.rates.up);
    let peer = to.inbox.0;
    tasks.spawn(async move {
        let mut backlog = Backlog::new();
        while let Some(message) = queued.recv().await {
            let bytes = message.block_bytes();
            let mut frame = Vec::new();
            put_frame(&mut frame, &vec![0; wire::wire_len(&message)]);
            contents.send(message).unwrap();
            let deadline = backlog.add(frame.len() as u64) + 10 * SECOND;
            let mut pace = Pace::new((bytes > 0).then_some(&*up), deadline);
            pace.write(&mut writer, &frame).await.unwrap();
            backlog.written(frame.len() as u64);
            if bytes > 0 {
                inbox.call(move |it, cx| it.on_written(peer, bytes, cx));
            }
        }
    });
    let inbox = to.inbox.clone();
    let down = Arc::clone(&to.rates.down);
    let peer = from.inbox.0;
    tasks.spawn(async move {
        let mut reader = FrameReader::new(reader, wire::FRAME_LIMIT, Budget::new(8 << 20));
        let report = |bytes| inbox.call(move |it, cx| it.on_arriving(peer, bytes, cx));
        loop {
            let frame = reader.next_block(86_400 * SECOND, Some(&*down), || true, report);
            frame.await.unwrap();
            let message = content.recv().await.unwrap();
            sleep(SECOND / 1000).await;
            inbox.call(move |it, cx| it.on_message(peer, message, cx));
        }
    });
    queue
}

/// Returns a pipe that buffers 128 packets of up to 4 KiB, and delivers them at the rate of `link`.
fn pipe(link: Arc<Limit>) -> (Pipe, impl AsyncRead + Unpin + Send) {
    let (writer, packets) = mpsc::channel::<Vec<u8>>(128);
    let packets = packets.then(move |packet| {
        let link = Arc::clone(&link);
        async move {
            link.take(packet.len() as u64).await;
            io::Result::Ok(packet)
        }
    });
    (Pipe(writer), packets.boxed().into_async_read())
}

struct Pipe(mpsc::Sender<Vec<u8>>);

impl AsyncWrite for Pipe {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.0.poll_ready(cx)).unwrap();
        let packet = &data[..data.len().min(4096)];
        self.0.start_send(packet.to_vec()).unwrap();
        Poll::Ready(Ok(packet.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
