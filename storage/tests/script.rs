//! A fixed sequence of batches. Each batch also writes its own number, which identifies the prefix that a store holds.
//! The store's content must equal the result of that prefix.

use std::cell::OnceCell;

use contract::{Batch, Engine, EngineError, ReadStore};

use crate::engines::Store;
use crate::model::{FAMILIES, StoreModel};

/// Describes a failed check.
pub(crate) type FailureMessage = String;

pub(crate) fn describe(error: EngineError) -> FailureMessage {
    error.to_string()
}

/// The number of batches between precomputed contents.
const STRIDE: usize = 32;

/// The batches, and the contents that they lead to.
pub(crate) struct BatchScript {
    contents: Vec<StoreModel>,
    /// The content after each number of batches, computed on first use. Suites ask for the same ones many times.
    cache: Vec<OnceCell<StoreModel>>,
    batches: usize,
}

/// Keys and values of all lengths, so that pages split, join and overflow; deletions, of ranges too; and
/// from time to time nearly nothing is left.
pub(crate) fn batch(number: usize) -> Batch {
    let mut batch = Batch::default();
    batch.put("number", (number as u64).to_le_bytes());
    for i in 0..number % 4 {
        let pick = number * 31 + i * 17;
        let family = FAMILIES[[0, 0, 1, 0, 2, 0][pick % 6]];
        let mut key = format!("key{:03}", pick % 90).into_bytes();
        if pick.is_multiple_of(13) {
            key.resize(150, b'k');
        }
        match (number + i) % 5 {
            0 => batch.delete_in(family, key),
            _ => batch.put_in(family, key, vec![number as u8; pick * 13 % 100]),
        }
    }
    if number % 48 == 12 {
        batch.put(format!("large{}", number % 5), vec![number as u8; 1300]);
    }
    if number % 20 == 13 {
        let from = number * 7 % 90;
        let to = format!("key{:03}", from + 9).into_bytes();
        batch.delete_range(FAMILIES[number / 20 % 3], format!("key{from:03}"), Some(to));
    }
    if number % 160 == 159 {
        FAMILIES.iter().for_each(|family| batch.delete_range(*family, "key", Some(b"m".to_vec())));
    }
    batch
}

impl BatchScript {
    /// A script of `batches` batches.
    pub(crate) fn new(batches: usize) -> Self {
        let mut contents = vec![StoreModel::default()];
        let mut content = StoreModel::default();
        for number in 0..batches {
            content.apply(&batch(number));
            if (number + 1).is_multiple_of(STRIDE) {
                contents.push(content.clone());
            }
        }
        Self { contents, cache: vec![OnceCell::new(); batches + 1], batches }
    }

    /// The content after the first `batches` batches.
    pub(crate) fn after(&self, batches: usize) -> &StoreModel {
        assert!(batches <= self.batches, "the test script has fewer than {batches} batches");
        self.cache[batches].get_or_init(|| {
            let mut content = self.contents[batches / STRIDE].clone();
            (batches / STRIDE * STRIDE..batches).for_each(|number| content.apply(&batch(number)));
            content
        })
    }

    /// Verifies a store and returns how many batches it holds. Fails unless its content is exactly that prefix's
    /// result.
    pub(crate) async fn held(&self, store: &Store) -> Result<usize, FailureMessage> {
        store.verify().await.map_err(describe)?;
        let number = store.get(b"number").await.map_err(describe)?;
        let count = number.map_or(0, |n| {
            u64::from_le_bytes(n.try_into().expect("the stored number should have 8 bytes")) as usize + 1
        });
        if count > self.batches {
            return Err(format!("{count} batches are there, more than were written"));
        }
        match self.after(count).difference(store).await {
            Some(difference) => Err(format!("the content is not that after {count} batches: {difference}")),
            None => Ok(count),
        }
    }
}
