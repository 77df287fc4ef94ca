//! Acceptors, which persist their promises and acceptances (§2.2).

use std::collections::BTreeMap;

use contract::{Bytes, Effects, NodeId};

use super::message::Message;
use super::record::Record;
use super::{Ballot, Paxos, Proposal, bugs};

/// An acceptor's durable state for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Acceptor {
    /// The acceptor rejects all lower ballots.
    pub(super) promised: Ballot,
    /// The last accepted proposal.
    pub(super) accepted: Option<Proposal>,
}

impl Acceptor {
    fn assert_invariants(&self) {
        let accepted = self.accepted.as_ref().map(|proposal| proposal.ballot).unwrap_or_default();
        assert!(accepted <= self.promised, "the accepted ballot must not exceed the promised ballot");
    }
}

/// Recovers each key's acceptor from its last journal record.
pub(super) fn fold(records: Vec<Record>) -> BTreeMap<Bytes, Acceptor> {
    let mut acceptors = BTreeMap::<Bytes, Acceptor>::new();
    for Record { key, promised, accepted } in records {
        let acceptor = acceptors.entry(key).or_default();
        assert!(
            promised >= acceptor.promised,
            "the journal's promised ballot decreases from {} to {promised}",
            acceptor.promised
        );
        *acceptor = Acceptor { promised, accepted };
        acceptor.assert_invariants();
    }
    acceptors
}

impl Paxos {
    pub(super) fn on_prepare(&mut self, from: NodeId, key: Bytes, ballot: Ballot, fx: &mut Effects<Self>) {
        match self.promise(&key, ballot, None, fx) {
            Err(promised) => fx.send(from, Message::Refused { key, ballot, promised }, None),
            Ok(()) => {
                // Include the last accepted proposal, because its value may already be decided. Send the reply only
                // once the promise is durable.
                let accepted = self.acceptors[&key].accepted.clone();
                fx.send(from, Message::Promise { key, ballot, accepted }, self.journal.writing());
            }
        }
    }

    pub(super) fn on_accept(&mut self, from: NodeId, key: Bytes, proposal: Proposal, fx: &mut Effects<Self>) {
        let ballot = proposal.ballot;
        match self.promise(&key, ballot, Some(&proposal), fx) {
            Err(promised) => fx.send(from, Message::Refused { key, ballot, promised }, None),
            // Every voter is a learner (§2.3), so broadcast the acceptance once it is durable.
            Ok(()) => self.broadcast(&Message::Accepted { key, proposal }, self.journal.writing(), fx),
        }
    }

    /// Promises a ballot, accepts its proposal if given, and persists any change. Fails with the higher ballot that
    /// forbids it.
    pub(super) fn promise(
        &mut self,
        key: &Bytes,
        ballot: Ballot,
        proposal: Option<&Proposal>,
        fx: &mut Effects<Self>,
    ) -> Result<(), Ballot> {
        let acceptor = self.acceptors.entry(key.clone()).or_default();
        // Keep the promise (P1a): a higher ballot's Phase 1 relies on this acceptor accepting nothing lower.
        if ballot < acceptor.promised {
            return Err(acceptor.promised);
        }
        let before = acceptor.clone();
        acceptor.promised = ballot;
        if let Some(proposal) = proposal {
            acceptor.accepted = Some(proposal.clone());
        }
        acceptor.assert_invariants();
        self.round = self.round.max(ballot.round);
        let forgets = bugs::forgets_promise(&self.cluster, ballot, proposal);
        if *acceptor != before && !forgets {
            let record = Record::of(key, acceptor);
            let all = self.acceptors.iter().map(|(key, acceptor)| Record::of(key, acceptor));
            self.journal.write(record, || all.collect(), fx);
        }
        Ok(())
    }
}
