//! The macro `sentence!`, and the types that it expands to.

use std::cell::RefCell;
use std::fmt;

use super::Sentence;

/// Writes a [`Sentence`] as `format!` writes a string.
///
/// The arguments that follow the template stay data. Each is `name` or `name = value`, and is a machine, a time, a
/// key-value operation, its result, or another sentence. The other variables that the template captures become words.
///
/// ```
/// use contract::{NodeId, Time};
/// use seedbed_timeline::{NodeNames, sentence};
///
/// let (node, bytes) = (NodeId(1), 512);
/// let wrote = sentence!("{node} wrote {bytes} bytes at {at}", node, at = Time(1_234_567_890));
/// let names = NodeNames::new(vec!["db-1".to_owned()]);
/// assert_eq!(wrote.to_string(), "n1 wrote 512 bytes at 1.234567890s");
/// assert_eq!(wrote.for_people(&names), "db-1 wrote 512 bytes at 1.235 s");
/// ```
#[macro_export]
macro_rules! sentence {
    (@value $name:ident) => { &$name };
    (@value $name:ident $value:expr) => { $value };
    ($template:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {{
        let builder = $crate::sentence::template::Builder::default();
        builder.write(::std::format_args!(
            $template
            $(, $name = builder.slot($crate::sentence!(@value $name $($value)?)))*
        ));
        builder.finish()
    }};
}

/// Collects the words and the arguments of a template, in the order in which they are formatted.
#[derive(Default)]
pub struct Builder(RefCell<Sentence>);

impl Builder {
    /// An argument that appends a phrase when it is formatted.
    pub fn slot(&self, phrase: impl Into<Sentence>) -> impl fmt::Display {
        let phrase: Sentence = phrase.into();
        fmt::from_fn(move |_| {
            self.0.borrow_mut().push(&phrase);
            Ok(())
        })
    }

    /// Appends a template.
    pub fn write(&self, template: fmt::Arguments<'_>) {
        fmt::write(&mut &*self, template).expect("writing to a sentence cannot fail");
    }

    /// Returns the sentence.
    pub fn finish(self) -> Sentence {
        self.0.into_inner()
    }
}

impl fmt::Write for &Builder {
    fn write_str(&mut self, words: &str) -> fmt::Result {
        self.0.borrow_mut().push_words(words);
        Ok(())
    }
}
