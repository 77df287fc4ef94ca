//! `WITH`. Each use of an item is bound anew, like a subquery in `FROM`.

use std::rc::Rc;

use super::from::rename;
use super::{Binder, Bound};
use crate::error::{Result, SqlState};
use crate::parser::ast::{Name, NamedQuery};

pub(super) struct WithItem {
    definition: Rc<NamedQuery>,
    /// The number of queries around the definition. It sees their columns, and not those around its uses.
    levels: usize,
    is_used: bool,
}

impl Binder<'_> {
    /// Binds something that can name these items.
    pub(super) fn with_items(
        &mut self,
        definitions: &[Rc<NamedQuery>],
        bind: impl FnOnce(&mut Self) -> Result<Bound>,
    ) -> Result<Bound> {
        let outer = self.with.len();
        for definition in definitions {
            let name = &definition.alias.name;
            self.count_relation(name)?;
            if self.find_item(name) >= Some(outer) {
                return Err(SqlState::DuplicateAlias
                    .error(format_args!("WITH names \"{}\" twice", name.text))
                    .at(name.place));
            }
            self.with.push(WithItem {
                definition: Rc::clone(definition),
                levels: self.levels.len(),
                is_used: false,
            });
        }
        let bound = bind(self)?;
        // An unused item must be valid too.
        for position in (outer..self.with.len()).rev() {
            if !self.with[position].is_used {
                self.item(position)?;
            }
        }
        self.with.truncate(outer);
        Ok(bound)
    }

    pub(super) fn find_item(&self, name: &Name) -> Option<usize> {
        self.with.iter().rposition(|item| item.definition.alias.name.text == name.text)
    }

    pub(super) fn item(&mut self, position: usize) -> Result<Bound> {
        self.with[position].is_used = true;
        let later_items = self.with.split_off(position);
        let WithItem { definition, levels, .. } = &later_items[0];
        let inner_levels = self.levels.split_off(*levels);
        let mut bound = self.query(&definition.query)?;
        rename(&mut bound.columns, &definition.alias.columns)?;
        self.levels.extend(inner_levels);
        self.with.extend(later_items);
        Ok(bound)
    }
}
