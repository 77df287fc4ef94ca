//! Does a node's part of each change of members. After a failure the next round tries again.

use std::rc::Rc;
use std::time::Duration;

use protocols::percolator::{PlacementOp, StoreOp, StoreRet};
use tokio::time::{Instant, sleep};
use transaction::Database;

use super::{Directory, FAREWELL, MemberState, TICK};
use crate::local_node::{COMMAND_TIMEOUT, LocalNode};
use crate::replica::GROUP;

/// How often the leader reads the stored directory. The node that changed it may have died before it told anyone.
const REREAD: Duration = Duration::from_secs(5);

pub(crate) async fn reconcile(node: Rc<LocalNode>) {
    let mut reread_at = Instant::now() + REREAD;
    loop {
        sleep(TICK).await;
        if node.leads() && Instant::now() >= reread_at {
            reread_at = Instant::now() + REREAD;
            node.update(|_| ()).await;
        }
        let directory = node.env.directory.borrow().clone();
        match &node.sharded {
            Some(store) => node.reconcile_placement(&directory, &store.database).await,
            None => node.reconcile_group(&directory).await,
        }
    }
}

impl LocalNode {
    /// Returns whether the stored directory was read, and written if it changed.
    async fn update(&self, change: impl Fn(&mut Directory)) -> bool {
        let infallible = |directory: &mut Directory| {
            change(directory);
            Ok(())
        };
        self.change(infallible).await.is_ok()
    }

    async fn reconcile_group(&self, directory: &Directory) {
        let (me, Some(members)) = (self.env.me, self.replica.membership(GROUP)) else { return };
        let has_applied_commits = self.view().is_some_and(|view| self.observer.applied(GROUP) >= view.commit);
        if directory.state(me) == Some(MemberState::Joining) && members.contains(me) && has_applied_commits {
            self.update(|directory| directory.caught_up(me)).await;
        }
        if !self.leads() {
            return;
        }
        if directory.next_step(&members, me, |_| true).is_some() {
            // A deposed leader or an old directory could undo a later change. So each step follows a fresh read.
            if self.update(|_| ()).await && self.replica.membership(GROUP).as_ref() == Some(&members) {
                let step = self.env.directory.borrow().next_step(&members, me, |peer| self.is_up(peer));
                step.iter().for_each(|control| self.replica.control(control));
            }
        } else if let Some(old) =
            directory.with_state(MemberState::Leaving).find(|old| !members.contains(*old))
        {
            sleep(FAREWELL).await;
            // This write follows the removal in the log, so its success shows that the removal is committed.
            let is_removed =
                || self.leads() && self.replica.membership(GROUP).is_some_and(|now| !now.contains(old));
            let state = || if is_removed() { MemberState::Gone } else { MemberState::Leaving };
            self.update(|directory| directory.advance(old, state())).await;
        }
    }

    /// A new server serves once the scheduler knows it. An old one is gone once the scheduler has drained it.
    async fn reconcile_placement(&self, directory: &Directory, database: &Database) {
        let (me, until) = (self.env.me, || database.now() + COMMAND_TIMEOUT);
        if directory.state(me) == Some(MemberState::Joining)
            && let Ok(Some(layout)) = database.layout(until()).await
            && layout.is_up(me)
        {
            self.update(|directory| directory.caught_up(me)).await;
        }
        for old in directory.with_state(MemberState::Leaving).filter(|_| self.leads()) {
            let drain = StoreOp::Placement(PlacementOp::Drain(old));
            if let Ok(StoreRet::Layout(layout)) = database.ask_scheduler(drain, until()).await
                && layout.roster(old).replicas.is_empty()
            {
                self.update(|directory| directory.advance(old, MemberState::Gone)).await;
            }
        }
    }
}
