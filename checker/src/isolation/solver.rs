//! Chooses the write orders that pruning leaves open.
//!
//! This is conflict-driven clause learning over an acyclicity constraint. A *variable* is a pair of runs, and a
//! *literal* is one of its two orders. A true literal adds its arrows to the graph. A cycle is a conflict: its literals
//! cannot all hold. The solver learns a clause from it, and jumps back to where that clause forces a literal.
//!
//! A key with n runs has n² pairs. So a variable exists only once its runs have overlapped in the [`Schedule`].

use super::digraph::NONE;
use super::polygraph::{Polygraph, RunPairs};
use super::schedule::Schedule;
use super::search::OrderSearchResult;

/// How many arrows, runs or clauses one step examines.
const VISITS_PER_STEP: u64 = 32;
/// What a stored word of a clause counts for, so that the budget bounds memory too.
const VISITS_PER_WORD: u64 = 16;

/// At least one of its literals holds. A literal is twice its variable, plus one for the reversed order.
struct Clause {
    /// A learned clause watches its first two.
    literals: Vec<u32>,
    /// The clauses that it was derived from.
    sources: Vec<u32>,
    /// The known arrows of the cycle that it forbids.
    arrows: Vec<u32>,
}

#[derive(Clone, Copy)]
struct Assignment {
    /// The true literal, or `NONE`.
    literal: u32,
    /// How many decisions had been made.
    level: u32,
    /// The clause that forced it, or `NONE` for a decision.
    reason: u32,
    /// Whether the analysis of the current conflict has met it.
    is_marked: bool,
}

const UNASSIGNED: Assignment = Assignment { literal: NONE, level: 0, reason: NONE, is_marked: false };

struct Solver<'p> {
    /// A chosen arrow's cause is its literal.
    polygraph: &'p mut Polygraph,
    /// How many arrows are known. The later ones are chosen.
    known: u32,
    schedule: Schedule,
    variables: RunPairs,
    assignments: Vec<Assignment>,
    /// The true literals, oldest first.
    trail: Vec<u32>,
    /// How many of them have their arrows and consequences.
    propagated: usize,
    /// Per decision, the numbers of true literals and of arrows before it.
    decisions: Vec<(usize, usize)>,
    clauses: Vec<Clause>,
    /// Per literal, the clauses to examine when it becomes false.
    watches: Vec<Vec<u32>>,
}

/// Searches for write orders that close no cycle. `order` is a topological order of the known arrows.
pub(super) fn solve(polygraph: &mut Polygraph, order: &[u32], steps: &mut u64) -> OrderSearchResult {
    let mut solver = Solver {
        known: polygraph.graph.arrows.len() as u32,
        schedule: Schedule::new(polygraph, order),
        polygraph,
        variables: RunPairs::new(),
        assignments: Vec::new(),
        trail: Vec::new(),
        propagated: 0,
        decisions: Vec::new(),
        clauses: Vec::new(),
        watches: Vec::new(),
    };
    let result = solver.run(steps.saturating_mul(VISITS_PER_STEP));
    *steps = steps.saturating_sub(solver.schedule.visits / VISITS_PER_STEP);
    result
}

impl Solver<'_> {
    fn run(&mut self, visits: u64) -> OrderSearchResult {
        while self.schedule.visits < visits {
            match self.propagate() {
                Err(conflict) if self.decisions.is_empty() => {
                    return OrderSearchResult::NoOrder { core: self.core(conflict) };
                }
                Err(conflict) => self.learn(conflict),
                Ok(()) => match self.schedule.next_overlap(&self.polygraph.runs) {
                    Some(runs) => self.decide(runs),
                    None => return OrderSearchResult::Order,
                },
            }
        }
        OrderSearchResult::Unknown { placed: 0 }
    }

    fn decide(&mut self, [first, second]: [u32; 2]) {
        let (variable, is_new) = self.variables.number([first.min(second), first.max(second)]);
        if is_new {
            self.assignments.push(UNASSIGNED);
            self.watches.extend([Vec::new(), Vec::new()]);
        }
        self.schedule.visits += VISITS_PER_STEP;
        self.decisions.push((self.trail.len(), self.polygraph.graph.arrows.len()));
        self.assign(2 * variable + u32::from(first > second), NONE);
    }

    fn assign(&mut self, literal: u32, reason: u32) {
        let assignment = &mut self.assignments[literal as usize / 2];
        assert!(assignment.literal == NONE, "a pair of runs must not be ordered twice");
        *assignment = Assignment { literal, level: self.decisions.len() as u32, reason, is_marked: false };
        self.trail.push(literal);
    }

    /// Adds the arrows of the new literals, and the literals that clauses then force.
    ///
    /// # Errors
    /// A clause whose literals are all false.
    fn propagate(&mut self) -> Result<(), u32> {
        while let Some(literal) = self.trail.get(self.propagated).copied() {
            self.propagated += 1;
            self.update_watches(literal ^ 1)?;
            let runs = self.variables.all[literal as usize / 2];
            let side = literal as usize % 2;
            for (from, to) in self.polygraph.arrows_between(runs[side], runs[1 - side]) {
                if let Err(path) = self.schedule.put_before(&self.polygraph.graph, from, to) {
                    return Err(self.forbid(literal, path));
                }
                self.polygraph.graph.add(from, to, literal);
            }
        }
        Ok(())
    }

    /// Stores the clause against the cycle that a literal closes with a path.
    fn forbid(&mut self, literal: u32, mut arrows: Vec<u32>) -> u32 {
        let chosen = arrows.iter().filter(|arrow| **arrow >= self.known);
        let mut literals = vec![literal ^ 1];
        literals.extend(chosen.map(|arrow| self.polygraph.graph.arrows[*arrow as usize].cause ^ 1));
        arrows.retain(|arrow| *arrow < self.known);
        self.store(Clause { literals, sources: Vec::new(), arrows })
    }

    fn store(&mut self, clause: Clause) -> u32 {
        let words =
            size_of::<Clause>() / 4 + clause.literals.len() + clause.sources.len() + clause.arrows.len();
        self.schedule.visits += VISITS_PER_WORD * words as u64;
        self.clauses.push(clause);
        self.clauses.len() as u32 - 1
    }

    /// Examines the clauses that watch a literal that became false.
    fn update_watches(&mut self, false_literal: u32) -> Result<(), u32> {
        let mut at = 0;
        while let Some(clause) = self.watches[false_literal as usize].get(at).copied() {
            self.schedule.visits += 2;
            let value = |literal: u32| self.assignments[literal as usize / 2].literal;
            let literals = &mut self.clauses[clause as usize].literals;
            if literals[0] == false_literal {
                literals.swap(0, 1);
            }
            let other = literals[0];
            if value(other) == other {
                at += 1;
            } else if let Some(open) =
                (2..literals.len()).find(|at| value(literals[*at]) != literals[*at] ^ 1)
            {
                literals.swap(1, open);
                self.watches[literals[1] as usize].push(clause);
                self.watches[false_literal as usize].swap_remove(at);
            } else if value(other) == NONE {
                self.assign(other, clause);
                at += 1;
            } else {
                return Err(clause);
            }
        }
        Ok(())
    }

    /// Resolves a conflict until one literal of the last decision's level remains (the first unique implication
    /// point). Then jumps back, and asserts its opposite.
    fn learn(&mut self, conflict: u32) {
        let level = self.decisions.len() as u32;
        let (mut literals, mut sources) = (vec![NONE], Vec::new());
        let (mut clause, mut resolved, mut unresolved, mut at) = (conflict, NONE, 0, self.trail.len());
        loop {
            sources.push(clause);
            for literal in self.clauses[clause as usize].literals.iter().filter(|it| **it != resolved) {
                let assignment = &mut self.assignments[*literal as usize / 2];
                if std::mem::replace(&mut assignment.is_marked, true) {
                    continue;
                }
                // Literals of level 0 stay in the clause, so that `core` finds their reasons.
                if assignment.level == level {
                    unresolved += 1;
                } else {
                    literals.push(*literal);
                }
            }
            at = self.trail[..at]
                .iter()
                .rposition(|literal| self.assignments[*literal as usize / 2].is_marked)
                .expect("a conflict must involve a literal of the current level");
            resolved = self.trail[at];
            unresolved -= 1;
            if unresolved == 0 {
                break;
            }
            clause = self.assignments[resolved as usize / 2].reason;
        }
        literals[0] = resolved ^ 1;
        literals.iter().for_each(|literal| self.assignments[*literal as usize / 2].is_marked = false);
        let level_of = |literal: u32| self.assignments[literal as usize / 2].level as usize;
        let mut back_to = 0;
        if let Some(latest) = (1..literals.len()).max_by_key(|at| level_of(literals[*at])) {
            literals.swap(1, latest);
            back_to = level_of(literals[1]);
            for literal in &literals[..2] {
                self.watches[*literal as usize].push(self.clauses.len() as u32);
            }
        }
        let (trail, arrows) = self.decisions[back_to];
        self.decisions.truncate(back_to);
        self.polygraph.graph.truncate(arrows);
        self.trail.drain(trail..).for_each(|literal| self.assignments[literal as usize / 2] = UNASSIGNED);
        self.propagated = trail;
        let learned = self.store(Clause { literals, sources, arrows: Vec::new() });
        self.assign(resolved ^ 1, learned);
    }

    /// The transactions behind a conflict that rests on no decision.
    fn core(&mut self, conflict: u32) -> Vec<u32> {
        // First the clauses that made the conflict's literals false, then all that these were derived from.
        let (mut used, mut done) = (vec![conflict], 0);
        while let Some(clause) = used.get(done).copied() {
            done += 1;
            for literal in &self.clauses[clause as usize].literals {
                let assignment = &mut self.assignments[*literal as usize / 2];
                if !std::mem::replace(&mut assignment.is_marked, true) {
                    used.push(assignment.reason);
                }
            }
        }
        let (mut arrows, mut runs) = (Vec::new(), Vec::new());
        while let Some(clause) = used.pop() {
            // Emptying a clause makes a second visit free.
            let clause = &mut self.clauses[clause as usize];
            used.append(&mut clause.sources);
            arrows.append(&mut clause.arrows);
            for literal in clause.literals.drain(..) {
                runs.extend(self.variables.all[literal as usize / 2]);
            }
        }
        self.polygraph.transactions_behind(arrows, runs)
    }
}
