//! Headless Chromium, driven over the DevTools protocol.
//!
//! With `--remote-debugging-pipe` it reads commands from descriptor 3 and answers on 4, each message ending with a zero byte. So
//! no port is opened.

use std::env;
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

const CHROMIUM_FLAGS: &str = "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking \
    --disable-component-update --disable-sync --disable-dev-shm-usage --window-size=1400,1200 --remote-debugging-pipe";

/// Waits until the page is ready or shows an error, for at most a minute.
const READY: &str = "new Promise(function poll(done) {
    document.querySelector('[data-ready], [role=alert]') || performance.now() > 60000 ? done() : setTimeout(poll, 10, done) })";

pub(crate) struct Browser {
    process: Child,
    answers: BufReader<ChildStdout>,
    session: Value,
    calls: u64,
    is_loaded: bool,
    /// Exceptions, console messages and log entries.
    pub(crate) console_messages: Vec<Value>,
    _profile: TempDir,
}

impl Browser {
    /// Starts the browser named by `CHROMIUM`, or `chromium` on the path.
    /// If there is none, prints that the test is skipped.
    pub(crate) fn start() -> Option<Self> {
        let on_path = || {
            env::split_paths(&env::var_os("PATH")?)
                .map(|folder| folder.join("chromium"))
                .find(|file| file.exists())
        };
        let Some(program) = env::var_os("CHROMIUM").map(Into::into).or_else(on_path) else {
            // Write to stderr directly, because the test harness captures `eprintln!`.
            let test = std::thread::current().name().unwrap_or_default().to_owned();
            let _ =
                writeln!(io::stderr(), "{test} is left out: install chromium, or name a browser in CHROMIUM");
            return None;
        };
        let profile = tempfile::tempdir().expect("the browser profile folder should be created");
        // Chromium refuses to run as root with its sandbox enabled.
        let is_root = profile.path().metadata().is_ok_and(|folder| folder.uid() == 0);
        let mut command = Command::new("sh");
        command.args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#]).arg(program);
        command.args(CHROMIUM_FLAGS.split(' ')).args(is_root.then_some("--no-sandbox"));
        command.arg(format!("--user-data-dir={}", profile.path().display())).arg("about:blank");
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("`sh` should start");
        let answers = BufReader::new(process.stdout.take().expect("the browser's stdout should be piped"));
        let mut browser = Self {
            process,
            answers,
            session: Value::Null,
            calls: 0,
            is_loaded: false,
            console_messages: Vec::new(),
            _profile: profile,
        };
        let target = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        browser.session =
            browser.call("Target.attachToTarget", json!({ "targetId": target["targetId"], "flatten": true }))
                ["sessionId"]
                .take();
        for domain in ["Page", "Runtime", "Log"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        Some(browser)
    }

    fn read_message(&mut self) -> Value {
        let mut bytes = Vec::new();
        self.answers.read_until(0, &mut bytes).expect("the browser's pipe should be readable");
        assert_eq!(bytes.pop(), Some(0), "the browser exited unexpectedly");
        let message: Value = serde_json::from_slice(&bytes).expect("the DevTools message should be JSON");
        match message["method"].as_str() {
            Some("Runtime.exceptionThrown" | "Runtime.consoleAPICalled" | "Log.entryAdded") => {
                self.console_messages.push(message.clone())
            }
            Some("Page.frameNavigated") => {
                self.is_loaded = message["params"]["frame"]["url"] != "about:blank"
            }
            _ => {}
        }
        message
    }

    pub(crate) fn call(&mut self, method: &str, params: Value) -> Value {
        self.calls += 1;
        let mut call = json!({ "id": self.calls, "method": method, "params": params });
        if !self.session.is_null() {
            call["sessionId"] = self.session.clone();
        }
        write!(self.process.stdin.as_mut().expect("the browser's stdin should be piped"), "{call}\0")
            .expect("writing to the browser's pipe should succeed");
        loop {
            let mut message = self.read_message();
            if message["id"] == self.calls {
                assert!(message["error"].is_null(), "{method}: {message}");
                return message["result"].take();
            }
        }
    }

    pub(crate) fn open(&mut self, page: &Path) {
        self.is_loaded = false;
        self.call("Page.navigate", json!({ "url": format!("file://{}", page.display()) }));
        while !self.is_loaded {
            self.read_message();
        }
        self.eval(READY);
    }

    /// Follows a link within the page.
    pub(crate) fn follow(&mut self, link: &str) {
        self.eval(&format!(
            "delete document.body.dataset.ready; document.querySelector({link:?}).click(); {READY}"
        ));
    }

    pub(crate) fn eval(&mut self, expression: &str) -> Value {
        let mut done = self.call(
            "Runtime.evaluate",
            json!({ "expression": expression, "awaitPromise": true, "returnByValue": true }),
        );
        assert!(done["exceptionDetails"].is_null(), "{expression}: {done}\n{:#?}", self.console_messages);
        done["result"]["value"].take()
    }

    /// Asserts that an element is visible with these words, and that nothing has gone wrong so far.
    #[track_caller]
    pub(crate) fn shows(&mut self, selector: &str, words: &str) {
        let text = self.eval(&format!(
            "[document.querySelector({selector:?})].find((it) => it?.checkVisibility())?.innerText"
        ));
        assert!(self.console_messages.is_empty(), "{:#?}", self.console_messages);
        assert!(text.as_str().is_some_and(|text| text.contains(words)), "{selector} lacks {words:?}: {text}");
    }

    pub(crate) fn press(&mut self, key: &str) {
        self.call("Input.dispatchKeyEvent", json!({ "type": "rawKeyDown", "key": key }));
    }

    pub(crate) fn mouse(&mut self, what: &str, point: &Value) {
        let button = if what == "mouseMoved" { "none" } else { "left" };
        self.call(
            "Input.dispatchMouseEvent",
            json!({ "type": what, "x": point[0], "y": point[1], "button": button, "clickCount": 1 }),
        );
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // `wait` closes the browser's command pipe, which makes the browser exit.
        let _ = self.process.wait();
    }
}
