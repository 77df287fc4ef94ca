//! The table `[test]`: its keys, their checks, and the spec that they give.

use std::path::Path;
use std::time::Duration;

use contract::NodeId;
use run::commands::check_test_folder;
use run::spec::{NodeCommands, ServiceSpec, TestSpec};

use super::commands::NodeOverrides;
use super::containers::Container;
use super::decode::{OneOrMany, TextTable, WithSpan, section};
use super::names::{Models, ValidatedName};
use super::templates::TemplateReader;

type Text = WithSpan<String>;

const COPIES_MAX: u16 = 100;
/// The drivers of a folder that run at once, unless `copies` says otherwise.
const DRIVERS: u16 = 3;

section! {
    /// Your own test. Its commands share a machine. A status other than 0 is a finding.
    Test {
        /// Commands that run in order when the services are ready, before any fault.
        "first" first: Option<OneOrMany>,
        /// Commands that run at the same time, while faults strike.
        "run" run: Option<OneOrMany>,
        /// Commands that run in order when the faults have healed and the services are ready again.
        "finally" finally: Option<OneOrMany>,
        /// A command that makes one write. It runs after `first`, and repeatedly for `check.redundancy`.
        "progress" progress: Option<Text>,
        /// A folder of test commands with Antithesis's names, instead of `run`.
        "folder" folder: Option<Text>,
        /// Number of processes of each `run`, or of a folder's drivers at once. The default is 1, and 3 for a folder.
        "copies" copies: Option<WithSpan<u16>>,
        /// Whether a `run` starts again when it has ended.
        "repeat" repeats: WithSpan<bool> = "false",
        /// Mean pause before a command starts again, at least 1ms.
        #[schemars(with = "String")]
        "pause" pause: WithSpan<Duration> = "500ms",
        /// The longest that a command may run outside the load.
        #[schemars(with = "String")]
        "timeout" timeout: Duration = "60s",
        /// The model of `seedbed check` that judges the history which the commands print.
        "history" history: Option<WithSpan<ValidatedName<Models>>>,
        /// Environment variables of all its commands.
        "environment" environment: TextTable<Text> = "{}",
        /// Files to write on its machine, by their paths.
        "files" files: TextTable<Text> = "{}",
        /// Whether faults strike only the network of its machine. By default they do, unless it is the only machine.
        "spared" is_spared: Option<bool>,
        /// The only template of the services' images that runs. By default each run draws one.
        "template" template: Option<Text>,
        ..container: Container
    }
}

impl TemplateReader<'_> {
    /// Converts the test. `shared` has the variables of all services. `here` is the scenario's folder, if it has one.
    pub(super) fn test(
        &mut self,
        WithSpan { value: given, span }: &WithSpan<Test>,
        node: NodeId,
        shared: &NodeCommands,
        here: Option<&Path>,
        has_templates: bool,
    ) -> TestSpec {
        let mut spec = TestSpec::default();
        spec.node = node;
        spec.first = self.optional_commands(given.first.as_ref());
        spec.run = self.optional_commands(given.run.as_ref());
        spec.finally = self.optional_commands(given.finally.as_ref());
        spec.progress = given.progress.as_ref().map(|command| self.command(command));
        spec.folder = given.folder.as_ref().map(|folder| folder.value.clone());
        let usual_copies = if given.folder.is_some() || has_templates { DRIVERS } else { 1 };
        spec.copies = given.copies.as_ref().map_or(usual_copies, |copies| copies.value);
        spec.repeats = given.repeats.value;
        spec.pause = given.pause.value;
        spec.timeout = given.timeout;
        spec.history = given.history.as_ref().map(|model| model.value.text.to_owned());
        let machine = self.node(shared.clone(), &NodeOverrides::of_tables(&given.environment, &given.files));
        spec.environment = machine.environment;
        spec.files = machine.files;
        spec.awaits_run = true;
        // Without services, the commands themselves are under test.
        let is_alone = node == NodeId(1);
        spec.is_spared = given.is_spared.unwrap_or(!is_alone);
        spec.resumes_run = is_alone && !spec.repeats && !spec.run.is_empty() && spec.history.is_none();
        spec.container = self.container(&given.container, true);
        spec.user = self.user_on_host(&given.container);
        if let (None, Some(folder)) = (&spec.container, &given.container.working_folder) {
            if here.is_some_and(|here| !here.join(&folder.value).is_dir()) {
                self.refuse(
                    &folder.span,
                    "there is no such folder",
                    "the path starts at the scenario's folder",
                );
            }
            spec.working_folder = Some(folder.value.clone());
        }
        spec.template = given.template.as_ref().map(|name| name.value.clone());

        if has_templates && (spec.folder.is_some() || !spec.run.is_empty()) {
            self.refuse(span, "a service has templates, too", "leave out `run` and `folder`, or `templates`");
        }
        if let Some(name) = given.template.as_ref().filter(|_| !has_templates) {
            self.refuse(&name.span, "no service has templates", "leave it out");
        }
        if spec.commands().next().is_none() && spec.folder.is_none() && !has_templates {
            self.refuse(span, "the test has no command", "give `first`, `run`, `finally` or a `folder`");
        }
        if let Some(copies) = given.copies.as_ref().filter(|copies| !(1..=COPIES_MAX).contains(&copies.value))
        {
            self.refuse(
                &copies.span,
                "this is too few or too many",
                format!("give 1 to {COPIES_MAX} copies"),
            );
        }
        if spec.pause < Duration::from_millis(1) {
            self.refuse(
                &given.pause.span,
                "without a pause, no simulated time would pass",
                "give at least 1ms",
            );
        }
        if spec.repeats && spec.run.is_empty() {
            self.refuse(&given.repeats.span, "only `run` can repeat", "add `run`, or leave this out");
        }
        if let Some(folder) = &given.folder {
            if !spec.run.is_empty() {
                self.refuse(&folder.span, "the test has `run`, too", "leave one of them out");
            } else if spec.container.is_some() {
                let help = format!("make it a volume of a service, at {}/NAME", ServiceSpec::TEMPLATES);
                self.refuse(&folder.span, "an image does not see the scenario's folder", help);
            } else if let Some(Err(why)) = here.map(|here| check_test_folder(&here.join(&folder.value))) {
                self.refuse(&folder.span, why, "the path starts at the scenario's folder");
            }
        }
        spec
    }
}
