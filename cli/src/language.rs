//! The languages of starter nodes and of the labs' skeletons.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Language {
    Go,
    #[value(name = "c++", alias = "cpp")]
    Cpp,
    Python,
    Rust,
}

impl Language {
    /// Its name on the command line.
    pub(crate) fn name(self) -> String {
        self.to_possible_value().expect("no language is hidden").get_name().to_owned()
    }
}
