//! MapReduce (Dean and Ghemawat, OSDI 2004) that counts words. Node 1 coordinates, and the others work.
//!
//! A *map* task counts the words of one text, and divides them over [`PARTS`] files on its worker's disk. A *reduce* task
//! fetches one part of each text from the workers, and adds them up. Its counts go to the coordinator, whose disk stands for
//! the paper's distributed file system.
//!
//! # Why the output is right
//!
//! An idle worker repeats a task that another worker is still running, so most tasks run twice. That is harmless:
//!
//! - A task's result depends only on the texts, so all attempts agree.
//! - A file's last line is a checksum. A file that a crash or a second attempt has truncated counts as *lost*, and its map
//!   task runs again. So a worker need not sync.
//! - The coordinator keeps one output of each reduce task, and makes each update durable before it answers.
//!
//! `mapreduce-hasty` does not verify the checksums.

use std::collections::BTreeMap;
use std::io;
use std::process::ExitCode;
use std::time::Duration;

use rand::Rng;
use seedbed::checker::spec::{Keys, Spec, Whole};
use seedbed::fs::{self, File};
use seedbed::io::{AsyncReadExt, AsyncWriteExt};
use seedbed::net::{TcpListener, TcpStream};
use seedbed::time::{sleep, timeout};
use seedbed::{Client, Node, Testbed, cli, spawn};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// How many reduce tasks a job has.
const PARTS: usize = 3;
/// How long a request waits for its answer.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(200);

type WordCounts = BTreeMap<String, u64>;

#[derive(Serialize, Deserialize)]
enum Request {
    /// Updates a job. The answer is the job's output, if the job is complete.
    Tell(String, JobUpdate),
    /// An idle worker asks for a task.
    Idle,
    /// A worker asks another worker for the counts in a file.
    Fetch(String),
}

#[derive(Serialize, Deserialize)]
enum JobUpdate {
    /// The words of these texts are to be counted.
    Texts(Vec<String>),
    /// This worker has the files of this text.
    Mapped(usize, u16),
    /// This worker has lost the files of this text, or does not answer.
    Lost(usize, u16),
    /// This part is added up.
    Reduced(usize, WordCounts),
}

/// A task of a job, by the number of its text or part.
type Task = (String, usize, TaskInput);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum TaskInput {
    /// To count the words of this text.
    Map(String),
    /// To add up a part. These workers have the files of the texts, in order.
    Reduce(Vec<u16>),
}

async fn ask<A: DeserializeOwned>(node: u16, request: &Request) -> io::Result<A> {
    let exchange = async {
        let mut stream = TcpStream::connect((format!("n{node}").as_str(), 80)).await?;
        stream.write_all(&serde_json::to_vec(request)?).await?;
        stream.close().await?;
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).await?;
        Ok(serde_json::from_slice(&answer)?)
    };
    timeout(REQUEST_TIMEOUT, exchange).await?
}

/// Serves requests one at a time. Only an error from `answer` stops the server.
async fn serve(mut answer: impl AsyncFnMut(Request) -> io::Result<Value>) -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut request = Vec::new();
        let Ok(Ok(_)) = timeout(REQUEST_TIMEOUT, stream.read_to_end(&mut request)).await else { continue };
        let Ok(request) = serde_json::from_slice(&request) else { continue };
        let answer = answer(request).await?;
        // A failed reply can be ignored, because the sender retries.
        let _ = stream.write_all(&serde_json::to_vec(&answer)?).await;
    }
}

/// A text with its checksum.
fn seal(text: &str) -> String {
    format!("{text}#{:08x}", crc32c::crc32c(text.as_bytes()))
}

/// The text, if its checksum matches.
fn unseal(sealed: &[u8]) -> Option<&str> {
    let sealed = str::from_utf8(sealed).ok()?;
    let (text, _) = sealed.rsplit_once('#')?;
    (seal(text) == sealed).then_some(text)
}

#[derive(Default)]
struct Job {
    texts: Vec<String>,
    /// Which worker has the files of each text.
    mapped: Vec<Option<u16>>,
    reduced: [Option<WordCounts>; PARTS],
}

impl Job {
    /// The tasks that can run. Reduce tasks wait until all map tasks are done.
    fn open(&self, job: &str) -> Vec<Task> {
        let Some(workers) = self.mapped.iter().copied().collect::<Option<Vec<u16>>>() else {
            let texts = self.texts.iter().enumerate().filter(|(text, _)| self.mapped[*text].is_none());
            return texts
                .map(|(text, content)| (job.to_owned(), text, TaskInput::Map(content.clone())))
                .collect();
        };
        let parts = (0..PARTS).filter(|part| self.reduced[*part].is_none());
        parts.map(|part| (job.to_owned(), part, TaskInput::Reduce(workers.clone()))).collect()
    }

    /// Applies an update, and returns whether it changed the job.
    fn apply(&mut self, update: &JobUpdate) -> bool {
        match update {
            JobUpdate::Texts(texts) if self.texts.is_empty() => {
                (self.texts, self.mapped) = (texts.clone(), vec![None; texts.len()]);
                true
            }
            JobUpdate::Texts(_) => false,
            JobUpdate::Mapped(text, worker) => self.mapped[*text].replace(*worker) != Some(*worker),
            JobUpdate::Lost(text, worker) => self.mapped[*text].take_if(|known| known == worker).is_some(),
            JobUpdate::Reduced(part, counts) => self.reduced[*part].replace(counts.clone()).is_none(),
        }
    }

    fn output(&self) -> Option<WordCounts> {
        let parts: Option<Vec<WordCounts>> = self.reduced.iter().cloned().collect();
        parts.map(|parts| parts.into_iter().flatten().collect())
    }
}

async fn coordinator() -> io::Result<()> {
    let mut jobs: BTreeMap<String, Job> = BTreeMap::new();
    let mut journal = File::options().read(true).append(true).create(true).open("journal").await?;
    let mut before = Vec::new();
    journal.read_to_end(&mut before).await?;
    for line in before.split(|byte| *byte == b'\n').filter_map(unseal) {
        let (job, update): (String, JobUpdate) = serde_json::from_str(line)?;
        jobs.entry(job).or_default().apply(&update);
    }
    // A power loss may have torn the last line, so start a new one.
    journal.write_all(b"\n").await?;
    File::open("/").await?.sync_all().await?;

    let mut attempts: BTreeMap<Task, u32> = BTreeMap::new();
    serve(async |request| match request {
        Request::Tell(job, update) => {
            if jobs.entry(job.clone()).or_default().apply(&update) {
                let line = seal(&serde_json::to_string(&(&job, update))?) + "\n";
                journal.write_all(line.as_bytes()).await?;
                journal.sync_data().await?;
            }
            Ok(json!(jobs[&job].output()))
        }
        _ => {
            let open = jobs.iter().flat_map(|(name, job)| job.open(name));
            let next = open.min_by_key(|task| attempts.get(task).copied());
            next.iter().for_each(|task| *attempts.entry(task.clone()).or_default() += 1);
            Ok(json!(next))
        }
    })
    .await
}

fn count(text: &str) -> WordCounts {
    let mut counts = WordCounts::new();
    text.split_whitespace().for_each(|word| *counts.entry(word.to_owned()).or_default() += 1);
    counts
}

/// Writes a file line by line, as if it were too large for memory.
async fn store(file: &str, counts: impl Iterator<Item = (&String, &u64)>) -> io::Result<()> {
    let text: String = counts.map(|(word, count)| format!("{word} {count}\n")).collect();
    let mut file = File::create(file).await?;
    for line in seal(&text).split_inclusive('\n') {
        file.write_all(line.as_bytes()).await?;
    }
    Ok(())
}

async fn load(file: &str, hasty: bool) -> Option<WordCounts> {
    let content = fs::read(file).await.ok()?;
    let text = if hasty { str::from_utf8(&content).ok()? } else { unseal(&content)? };
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    pairs.map(|(word, count)| Some((word.to_owned(), count.parse().ok()?))).collect()
}

async fn worker(node: Node, hasty: bool) -> io::Result<()> {
    drop(spawn(serve(async move |request| match request {
        Request::Fetch(file) => Ok(json!(load(&file, hasty).await)),
        _ => Ok(json!(null)),
    })));
    let mut rng = node.rng();
    loop {
        let stalls = rng.random_bool(0.02);
        sleep(Duration::from_millis(if stalls { 500 } else { rng.random_range(1..10) })).await;
        // Ignore an error: the coordinator hands out a task again until some worker completes it.
        let _ = work(node.number()).await;
    }
}

async fn work(worker: u16) -> io::Result<()> {
    let Some((job, number, work)) = ask::<Option<Task>>(1, &Request::Idle).await? else { return Ok(()) };
    let update = match work {
        TaskInput::Map(text) => {
            let counts = count(&text);
            for part in 0..PARTS {
                let is_in = |word: &str| usize::from(word.as_bytes()[0]) % PARTS == part;
                let counts = counts.iter().filter(|(word, _)| is_in(word));
                store(&format!("{job}-{number}-{part}"), counts).await?;
            }
            JobUpdate::Mapped(number, worker)
        }
        TaskInput::Reduce(workers) => reduce(&job, number, workers).await,
    };
    ask::<Option<WordCounts>>(1, &Request::Tell(job, update)).await.map(drop)
}

async fn reduce(job: &str, part: usize, workers: Vec<u16>) -> JobUpdate {
    let mut counts = WordCounts::new();
    for (text, worker) in workers.into_iter().enumerate() {
        let file = Request::Fetch(format!("{job}-{text}-{part}"));
        let Ok(Some(found)) = ask::<Option<WordCounts>>(worker, &file).await else {
            return JobUpdate::Lost(text, worker);
        };
        found.into_iter().for_each(|(word, count)| *counts.entry(word).or_default() += count);
    }
    JobUpdate::Reduced(part, counts)
}

/// The model of correct answers: a stateless word count.
#[derive(Clone, PartialEq, Hash)]
struct WordCountModel;

impl Spec for WordCountModel {
    type Op = String;
    type Ret = String;
    type Key = Whole;

    fn step(&self, text: &String, output: Option<&String>) -> Option<Self> {
        let right = format!("{:?}", count(text.trim_start_matches("count ")));
        output.is_none_or(|output| *output == right).then_some(Self)
    }

    fn keys(_: &String) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}

async fn client(client: Client<WordCountModel>) {
    let words = ["ant", "bee", "cat", "dog", "eel", "fox", "gnu", "hen"];
    let mut rng = client.rng();
    for number in 0..100 {
        let mut text = || (0..20).map(|_| words[rng.random_range(0..8)]).collect::<Vec<_>>().join(" ");
        let texts = vec![text(), text(), text()];
        let request = Request::Tell(format!("{}-{number}", *client), JobUpdate::Texts(texts.clone()));
        let output = async {
            loop {
                if let Ok(Some(counts)) = ask::<Option<WordCounts>>(1, &request).await {
                    return Ok(format!("{counts:?}"));
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        let _ = client.call(format!("count {}", texts.join(" ")), output).await;
    }
}

/// Registers the servers and clients. With `hasty`, workers do not verify checksums.
pub(crate) fn run(bed: &mut Testbed, hasty: bool) {
    bed.servers(move |node| async move {
        if node.number() == 1 { coordinator().await } else { worker(node, hasty).await }
    });
    bed.clients(WordCountModel, client);
}

fn main() -> ExitCode {
    cli::main(vec![
        cli::program("mapreduce", "a coordinator and workers that count words", |bed| run(bed, false)),
        cli::program("mapreduce-hasty", "the same with a bug: truncated files are accepted", |bed| {
            run(bed, true)
        }),
    ])
}
