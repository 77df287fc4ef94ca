//! Runs a script and derives its verdict.

use script::{PROTOCOLS, Played, Protocol, Runner, Setting};
use testbed::registry::MONITORS;
use testbed::show::planted;
use testbed::timeline::{Timeline, failure_headline};
use testbed::view::page::{Chapter, Tone};

use crate::args::PlayArgs;
use crate::lessons::about;
use crate::problem::Problem;

pub(super) fn play(args: &PlayArgs, source: &str) -> Result<Vec<(Chapter, Timeline)>, Problem> {
    let monitors: Vec<String> = MONITORS.iter().map(|monitor| monitor.name.to_owned()).collect();
    let protocol = protocol(args)?;
    let runner = |bug| match protocol {
        Some(protocol) => Runner::new(Setting { protocol, bug, monitors: &monitors }),
        None => Runner::without_protocol(bug, &monitors),
    };
    // Normalise line endings and non-breaking spaces, which editors and web pages introduce.
    let source = source.replace("\r\n", "\n").replace('\u{a0}', " ");
    let source = source.split(['\n', '\r']).map(str::trim_end).collect::<Vec<_>>().join("\n");
    if source
        .lines()
        .map(str::trim)
        .all(|line| line.is_empty() || line.starts_with('#') || line.starts_with("//"))
    {
        return Err(refuse(
            args,
            "it has no commands",
            "a script begins with `cluster protocol=raft nodes=3`",
        ));
    }
    // A `---` line separates commands from their expected output. Without one, there is nothing to compare.
    let is_golden = source.lines().any(|line| line == "---");
    let source = format!("{}\n{}", source.trim_end(), if is_golden { "" } else { "---\n" });
    let Played { text, timelines } = runner(args.bug).play(&source);
    let differs = match text {
        Ok(now) => first_difference(&source, &now).filter(|_| is_golden),
        // The script stopped because it violated an invariant. The timeline reports that violation, so there is no
        // output mismatch to report.
        Err(_) if timelines.last().is_some_and(|last| last.blame.is_some()) => None,
        // The script is valid, and fails only because of the planted bug.
        Err(stopped) if args.bug.is_some() && runner(None).play(&source).text.is_ok() => {
            Some(stopped.to_string())
        }
        Err(stopped) => {
            return Err(refuse(
                args,
                &stopped.to_string(),
                "docs/reference/scripts.md lists the script commands",
            ));
        }
    };
    if timelines.is_empty() {
        return Err(refuse(
            args,
            "it starts no cluster",
            "a script begins with `cluster protocol=raft nodes=3`",
        ));
    }
    let several = timelines.len() > 1;
    let judged = |(number, timeline): (u32, Timeline)| {
        let (tone, verdict, reason) = match (&timeline.blame, &differs) {
            (Some(blame), _) => (Tone::Bad, failure_headline(&blame.law), blame.message.clone()),
            (None, Some(how)) => (Tone::Open, "Not as written".to_owned(), how.clone()),
            (None, None) => (Tone::Good, "No monitor found a violation".to_owned(), String::new()),
        };
        let which = if several { format!(", cluster {number}") } else { String::new() };
        let mut chapter = Chapter::new(format!("{}{which}", args.file.display()), tone, verdict);
        chapter.reason = reason;
        let about = about(&source);
        chapter.facts.extend((number == 1 && !about.is_empty()).then_some(("About", about)));
        chapter.facts.extend(planted(args.bug));
        if args.bug.is_some_and(|bug| !bug.was_consulted()) {
            chapter.facts.push(("Inconclusive", "execution never reached that bug".to_owned()));
        }
        (chapter, timeline)
    };
    Ok((1..).zip(timelines).map(judged).collect())
}

fn refuse(args: &PlayArgs, what: &str, help: &str) -> Problem {
    Problem::Refused { what: format!("{}: {what}", args.file.display()), help: help.to_owned() }
}

/// The protocol of the clusters that name none.
fn protocol(args: &PlayArgs) -> Result<Option<&'static Protocol>, Problem> {
    if args.file.extension().is_some_and(|extension| extension == "toml") {
        return Err(refuse(
            args,
            "it is a scenario",
            "`run --report` shows a run of it, and `shrink` makes a replay to play",
        ));
    }
    let Some(name) = &args.protocol else {
        let path = std::path::absolute(&args.file).unwrap_or_default();
        return Ok(path.parent().and_then(|folder| Protocol::named(folder.file_name()?.to_str()?)));
    };
    Protocol::named(name).map(Some).ok_or_else(|| {
        let names: Vec<&str> = PROTOCOLS.iter().map(|protocol| protocol.name).collect();
        refuse(
            args,
            &format!("`{name}` names no protocol that scripts support"),
            &format!("give --protocol: {}", names.join(", ")),
        )
    })
}

fn first_difference(written: &str, now: &str) -> Option<String> {
    let [written, now] = [written, now].map(|text| text.trim_end().lines().map(str::trim).chain(["the end"]));
    let (line, (written, now)) = (1..).zip(written.zip(now)).find(|(_, (written, now))| written != now)?;
    Some(format!("line {line} of the script has `{written}`, and now it is `{now}`"))
}
