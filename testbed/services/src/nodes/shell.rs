//! Runs the user's [`Shell`] on a node.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use contract::Time;
use futures::future::{join3, select};
use process::{Child, Command, Exit, Output};
use program::time::{sleep, timeout};

use super::deployment::Deployment;
use super::machine::{GuestMachine, await_last_lines};
use harness::shell::{PATIENCE, Shell, ShellError};

/// The time between two looks at whether the shell wants input. Other processes of a pipeline can print meanwhile.
const INPUT_PERIOD: Duration = Duration::from_millis(5);

/// The task of a shell. It leaves its end in the report, also if it never runs.
pub(crate) fn session(deployment: Rc<Deployment>, shell: Arc<dyn Shell>) -> impl Future<Output = ()> {
    shell.on_open(deployment.control.now());
    deployment.report.borrow_mut().shell = Some(Err(ShellError::NodeDown));
    async move {
        let result = converse(&deployment, &*shell).await;
        deployment.report.borrow_mut().shell = Some(result);
    }
}

async fn converse(deployment: &Rc<Deployment>, shell: &dyn Shell) -> Result<(), ShellError> {
    let machine = GuestMachine::of_node(deployment, shell.node()).ok_or(ShellError::NodeDown)?;
    let mut command = deployment.expander.equipped(Command::new("/bin/sh", shell.arguments()), shell.node());
    command.environment.insert("PS1".to_owned(), format!("{}$ ", deployment.expander.names.of(shell.node())));
    let child = machine.linux.spawn(&command).map_err(|error| ShellError::NotStarted(error.to_string()))?;
    let latest_input = Cell::new(deployment.control.now());
    let pipes = async {
        let output = copy(&child.stdout, |bytes| shell.on_output(bytes));
        let errors = copy(&child.stderr, |bytes| shell.on_error(bytes));
        join3(output, errors, feed(&child, shell, || latest_input.set(deployment.control.now()))).await;
        std::future::pending().await
    };
    select(pin!(pipes), pin!(await_exit(deployment, &child, &latest_input))).await.factor_first().0
}

async fn copy(output: &Output, write: impl Fn(&[u8])) {
    while let bytes @ [_, ..] = &output.read().await[..] {
        write(bytes);
    }
}

/// Asking the user stops the whole world, so it happens only when a process waits for input.
async fn feed(child: &Child, shell: &dyn Shell, on_input: impl Fn()) {
    loop {
        sleep(INPUT_PERIOD).await;
        if !child.stdin.is_awaited() {
            continue;
        }
        let input = shell.input();
        on_input();
        if input.is_empty() || child.stdin.write(&input).await.is_err() {
            return child.stdin.close();
        }
    }
}

async fn await_exit(
    deployment: &Deployment,
    child: &Child,
    latest_input: &Cell<Time>,
) -> Result<(), ShellError> {
    while deployment.control.now().since(latest_input.get()) < PATIENCE {
        if let Ok(exit) = timeout(Duration::from_secs(1), child.wait()).await {
            await_last_lines().await;
            return if exit == Exit::Status(0) { Ok(()) } else { Err(ShellError::Failed(exit.to_string())) };
        }
    }
    Err(ShellError::TooLong)
}
