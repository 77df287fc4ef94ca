//! `seedbed list`: the names that scenarios and options can use.

use clap::ValueEnum;
use testbed::checker::models::AnyModel;
use testbed::plan::Event;
use testbed::registry::{self, Named};
use testbed::report::SITUATIONS;
use testbed::{Bug, measure, scenario};

use crate::args::{ListArgs, ListTopic};
use crate::examples;
use crate::exit::Exit;
use crate::labs::LABS;
use crate::lessons;
use crate::scenarios::{BUILT_IN, about};
use crate::term::{OutputStream, Style, Terminal};
use crate::wrap::LineFolder;

/// Prints one list, or all of them under headings.
pub(crate) fn run(args: &ListArgs, term: &Terminal) -> Exit {
    let folder = term.folder(OutputStream::Stdout);
    let text = match args.what {
        Some(topic) => lines(&entries(topic), "", folder),
        None => {
            let section = |topic: &ListTopic| {
                let name = topic.to_possible_value().expect("every list topic has a command-line name");
                let heading = term.paint(OutputStream::Stdout, Style::Bold, name.get_name().to_owned());
                format!("{heading}\n{}", lines(&entries(*topic), "  ", folder))
            };
            ListTopic::value_variants().iter().map(section).collect::<Vec<_>>().join("\n")
        }
    };
    term.write(OutputStream::Stdout, &text);
    Exit::Holds
}

fn entries(topic: ListTopic) -> Vec<(String, String)> {
    let named = |table: &[Named]| table.iter().map(|n| (n.name.to_owned(), n.about.to_owned())).collect();
    match topic {
        ListTopic::Scenarios => {
            BUILT_IN.iter().map(|(name, text)| ((*name).to_owned(), about(text).to_owned())).collect()
        }
        ListTopic::Protocols => named(&registry::protocols()),
        ListTopic::Engines => named(registry::ENGINES),
        ListTopic::Faults => {
            let keys = |kind| scenario::keys(kind).join(", ");
            testbed::commands::fault_kinds()
                .map(|k| (k.name.to_owned(), format!("{} ({})", k.about, keys(k))))
                .collect()
        }
        ListTopic::Conditions => {
            Event::ALL.iter().map(|(_, name, about)| ((*name).to_owned(), (*about).to_owned())).collect()
        }
        ListTopic::Situations => SITUATIONS.iter().map(|s| (s.name.to_owned(), s.about.to_owned())).collect(),
        ListTopic::Measures => {
            measure::described().map(|(name, about)| (name.to_owned(), about.to_owned())).collect()
        }
        ListTopic::Workloads => named(registry::WORKLOADS),
        ListTopic::Checks => named(registry::HISTORY_CHECKS),
        ListTopic::Models => {
            AnyModel::all().map(|model| (model.name().to_owned(), model.about().to_owned())).collect()
        }
        ListTopic::Monitors => named(registry::MONITORS),
        ListTopic::Profiles => scenario::profiles()
            .into_iter()
            .map(|(kind, name, about)| (format!("{kind} {name}"), about))
            .collect(),
        ListTopic::Labs => LABS.iter().map(|lab| (lab.name.to_owned(), lab.about())).collect(),
        ListTopic::Scripts => {
            lessons::SCRIPTS.map(|(name, text)| (name.to_owned(), lessons::about(text))).into()
        }
        ListTopic::Examples => examples::all().map(|(name, about)| (name, about.to_owned())).collect(),
        ListTopic::Bugs => Bug::all().map(|bug| (bug.name().to_owned(), bug.about().to_owned())).collect(),
    }
}

fn lines(entries: &[(String, String)], indent: &str, folder: LineFolder) -> String {
    let width = entries.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let line = |(name, about): &(String, String)| {
        folder.line(&format!("{indent}{name:<width$}  {about}"), indent.len() + width + 2) + "\n"
    };
    entries.iter().map(line).collect()
}
