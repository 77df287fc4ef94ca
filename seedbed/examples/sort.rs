//! External merge sort: a machine sorts many times what its memory holds.
//!
//! Clients send texts of [`RECORD`] bytes a word. The server cuts a text into *runs* that fit into memory, and sorts and writes
//! each run. It then merges [`WAYS`] runs at a time, until one is left.
//!
//! # What survives a power loss
//!
//! A run gets its name once its content is durable, and is never changed. So each named run is finished work. When a
//! disconnected client sends its text again, the sort resumes from those runs.
//!
//! `sort-hasty` names a run before it is durable. A power loss then keeps the name and drops some of the content.

use std::io;
use std::process::ExitCode;
use std::time::Duration;

use rand::Rng;
use seedbed::checker::spec::{Keys, Spec, Whole};
use seedbed::fs::{self, File};
use seedbed::io::{AsyncReadExt, AsyncWriteExt};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::time::{sleep, timeout};
use seedbed::{Client, Testbed, cli};

/// How many bytes a word has, including its trailing space.
const RECORD: usize = 8;
/// How many bytes of text the machine has in its memory at most.
const MEMORY: usize = 64 * RECORD;
/// How many runs are merged at once: memory holds one block of each, and one block of output.
const WAYS: usize = 3;
const BLOCK: usize = MEMORY / (WAYS + 1);

/// Reads the next `size` bytes, or fewer at the end of the file.
async fn read_block(file: &mut File, size: usize) -> io::Result<Vec<u8>> {
    let mut block = Vec::with_capacity(size);
    file.take(size as u64).read_to_end(&mut block).await?;
    Ok(block)
}

/// Reads a run word by word.
struct SortedRunReader {
    file: File,
    /// The current block, of which `taken` bytes are consumed.
    block: Vec<u8>,
    taken: usize,
}

impl SortedRunReader {
    async fn open(name: &str) -> io::Result<Self> {
        let mut file = File::open(name).await?;
        Ok(Self { block: read_block(&mut file, BLOCK).await?, file, taken: 0 })
    }

    /// The next word, or `None` at the end.
    fn head(&self) -> Option<&[u8]> {
        self.block.get(self.taken..self.taken + RECORD)
    }

    async fn advance(&mut self) -> io::Result<()> {
        self.taken += RECORD;
        if self.taken >= self.block.len() {
            (self.block, self.taken) = (read_block(&mut self.file, BLOCK).await?, 0);
        }
        Ok(())
    }
}

struct Sorter {
    hasty: bool,
}

impl Sorter {
    /// Renames the finished file `new` to `name`, durably.
    async fn keep(&self, new: File, name: &str) -> io::Result<()> {
        if !self.hasty {
            new.sync_data().await?;
        }
        fs::rename("new", name).await?;
        File::open("/").await?.sync_all().await
    }

    /// Sorts `size` bytes of the file `input`, and returns the name of the final run.
    async fn sort(&self, job: &str, size: usize) -> io::Result<String> {
        let name = |level: usize, run: usize| format!("{job}-{level}-{run}");
        let mut input = File::open("input").await?;
        let mut runs = size.div_ceil(MEMORY);
        for run in 0..runs {
            let mut memory = read_block(&mut input, MEMORY).await?;
            if !fs::try_exists(name(0, run)).await? {
                memory.as_chunks_mut::<RECORD>().0.sort_unstable();
                let mut new = File::create("new").await?;
                new.write_all(&memory).await?;
                self.keep(new, &name(0, run)).await?;
            }
        }
        let mut level = 0;
        while runs > 1 {
            for run in 0..runs.div_ceil(WAYS) {
                if !fs::try_exists(name(level + 1, run)).await? {
                    let sources = (run * WAYS..runs.min((run + 1) * WAYS)).map(|run| name(level, run));
                    self.merge(sources, &name(level + 1, run)).await?;
                }
            }
            (runs, level) = (runs.div_ceil(WAYS), level + 1);
        }
        Ok(name(level, 0))
    }

    async fn merge(&self, sources: impl Iterator<Item = String>, name: &str) -> io::Result<()> {
        let mut runs = Vec::new();
        for source in sources {
            runs.push(SortedRunReader::open(&source).await?);
        }
        let mut new = File::create("new").await?;
        let mut block = Vec::with_capacity(BLOCK);
        while let Some(least) =
            runs.iter_mut().filter(|run| run.head().is_some()).min_by(|a, b| a.head().cmp(&b.head()))
        {
            block.extend(least.head().unwrap_or_default());
            least.advance().await?;
            if block.len() == BLOCK {
                new.write_all(&block).await?;
                block.clear();
            }
        }
        new.write_all(&block).await?;
        self.keep(new, name).await
    }
}

/// Writes a client's text to the file `input`. Returns the job's name and size, or `None` if the client disconnected.
async fn receive(stream: &mut TcpStream) -> io::Result<Option<(String, usize)>> {
    let mut head = [0; 2 * RECORD];
    if stream.read_exact(&mut head).await.is_err() {
        return Ok(None);
    }
    let head = String::from_utf8_lossy(&head);
    let (job, size) = head.split_at(RECORD);
    let size = size.trim().parse().expect("the request header should hold the text's size");
    let mut input = File::create("input").await?;
    let (mut block, mut received) = ([0; BLOCK], 0);
    while received < size {
        match stream.read(&mut block).await {
            Ok(0) | Err(_) => return Ok(None),
            Ok(length) => {
                input.write_all(&block[..length]).await?;
                received += length;
            }
        }
    }
    Ok(Some((job.trim().to_owned(), size)))
}

/// Serves one client at a time. A disk error stops the server. A network error only makes the client retry.
async fn server(hasty: bool) -> io::Result<()> {
    let sorter = Sorter { hasty };
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(received) = timeout(Duration::from_secs(1), receive(&mut stream)).await else { continue };
        let Some((job, size)) = received? else { continue };
        let mut sorted = File::open(sorter.sort(&job, size).await?).await?;
        let size = format!("{:8}", sorted.metadata().await?.len());
        if stream.write_all(size.as_bytes()).await.is_err() {
            continue;
        }
        loop {
            let block = read_block(&mut sorted, BLOCK).await?;
            if block.is_empty() || stream.write_all(&block).await.is_err() {
                break;
            }
        }
    }
}

/// Sends a text, and returns the sorted text.
async fn request(job: &str, text: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect("n1:80").await?;
    stream.write_all(format!("{job:8}{:8}{text}", text.len()).as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    // After a disk error, the server disconnects in the middle of its answer. Detect that by comparing the answer's
    // length with the size in its header.
    let (size, sorted) = answer.split_at_checked(RECORD).ok_or(io::ErrorKind::UnexpectedEof)?;
    let is_whole = size.trim().parse() == Ok(sorted.len());
    if is_whole { Ok(sorted.to_owned()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}

/// The model of correct answers: a stateless in-memory sort.
#[derive(Clone, PartialEq, Hash)]
struct SortModel;

impl Spec for SortModel {
    type Op = String;
    type Ret = String;
    type Key = Whole;

    fn step(&self, text: &String, sorted: Option<&String>) -> Option<Self> {
        let mut words: Vec<&str> = text.trim_start_matches("sort ").split_inclusive(' ').collect();
        words.sort_unstable();
        sorted.is_none_or(|sorted| *sorted == words.concat()).then_some(Self)
    }

    fn keys(_: &String) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}

async fn client(client: Client<SortModel>) {
    let mut rng = client.rng();
    for number in 0..100 {
        let words = rng.random_range(1..2_000);
        let text: String = (0..words).map(|_| format!("{:07} ", rng.random_range(0..10_000_000))).collect();
        let job = format!("{}-{number}", *client);
        let sorted = async {
            loop {
                match timeout(Duration::from_secs(2), request(&job, &text)).await {
                    Ok(Ok(sorted)) => return Ok(sorted),
                    _ => sleep(Duration::from_millis(50)).await,
                }
            }
        };
        let _ = client.call(format!("sort {text}"), sorted).await;
    }
}

/// Registers the server and clients. With `hasty`, the server names runs before they are durable.
pub(crate) fn run(bed: &mut Testbed, hasty: bool) {
    bed.servers(move |_| server(hasty));
    bed.clients(SortModel, client);
}

fn main() -> ExitCode {
    cli::main(vec![
        cli::program("sort", "a machine that sorts more than its memory holds", |bed| run(bed, false)),
        cli::program("sort-hasty", "the same, but runs are named before they are durable", |bed| {
            run(bed, true)
        }),
    ])
}
