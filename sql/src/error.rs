//! Errors, with their SQLSTATE and their place in the statement.

use std::fmt::Display;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Error {
    /// The kind of error.
    pub state: SqlState,
    /// One sentence for people.
    pub message: String,
    /// The byte of the statement at which the cause begins. It is 0 if the statement failed as a whole.
    pub offset: usize,
}

/// A byte offset in a statement. All places are equal, so that trees compare by their meaning alone.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Place(pub(crate) usize);

impl PartialEq for Place {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Error {
    pub(crate) fn at(self, place: Place) -> Self {
        Self { offset: place.0, ..self }
    }
}

/// The error for valid SQL that this database lacks.
pub(crate) fn unsupported(what: impl Display) -> Error {
    SqlState::FeatureNotSupported.error(format_args!("{what} is not supported"))
}

macro_rules! states {
    ($($name:ident $code:literal,)*) => {
        /// A kind of error. Names and codes are those of PostgreSQL's manual, appendix A.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum SqlState {
            $(#[doc = $code] $name,)*
        }

        impl SqlState {
            /// The five characters of the SQLSTATE.
            pub fn code(self) -> &'static str {
                match self {
                    $(Self::$name => $code,)*
                }
            }

            pub(crate) fn of_code(code: &str) -> Option<Self> {
                [$(Self::$name,)*].into_iter().find(|state| state.code() == code)
            }
        }
    };
}

states! {
    ProtocolViolation "08P01",
    FeatureNotSupported "0A000",
    CardinalityViolation "21000",
    StringDataRightTruncation "22001",
    NumericValueOutOfRange "22003",
    InvalidDatetimeFormat "22007",
    SubstringError "22011",
    DivisionByZero "22012",
    CharacterNotInRepertoire "22021",
    InvalidParameterValue "22023",
    InvalidEscapeSequence "22025",
    InvalidRowCountInLimitClause "2201W",
    InvalidTextRepresentation "22P02",
    InvalidBinaryRepresentation "22P03",
    BadCopyFileFormat "22P04",
    NotNullViolation "23502",
    UniqueViolation "23505",
    ActiveSqlTransaction "25001",
    ReadOnlySqlTransaction "25006",
    InFailedSqlTransaction "25P02",
    InvalidSqlStatementName "26000",
    DependentObjectsStillExist "2BP01",
    InvalidCursorName "34000",
    SerializationFailure "40001",
    StatementCompletionUnknown "40003",
    SyntaxError "42601",
    NameTooLong "42622",
    DuplicateColumn "42701",
    AmbiguousColumn "42702",
    UndefinedColumn "42703",
    UndefinedObject "42704",
    DuplicateAlias "42712",
    GroupingError "42803",
    DatatypeMismatch "42804",
    WrongObjectType "42809",
    CannotCoerce "42846",
    UndefinedFunction "42883",
    UndefinedTable "42P01",
    UndefinedParameter "42P02",
    DuplicatePreparedStatement "42P05",
    DuplicateTable "42P07",
    InvalidColumnReference "42P10",
    InvalidTableDefinition "42P16",
    OutOfMemory "53200",
    TooManyConnections "53300",
    ProgramLimitExceeded "54000",
    StatementTooComplex "54001",
    QueryCanceled "57014",
    DataCorrupted "XX001",
    // Later states follow here, so that the earlier ones keep their discriminants.
    DatetimeFieldOverflow "22008",
    InvalidTimeZoneDisplacementValue "22009",
    InvalidArgumentForPowerFunction "2201F",
    ForeignKeyViolation "23503",
    CheckViolation "23514",
    DuplicateObject "42710",
    InvalidForeignKey "42830",
    GeneratedAlways "428C9",
}

impl SqlState {
    /// An error of this kind, for a statement as a whole.
    pub fn error(self, message: impl Display) -> Error {
        Error { state: self, message: message.to_string(), offset: 0 }
    }
}

impl From<transaction::Error> for Error {
    fn from(error: transaction::Error) -> Self {
        match error {
            transaction::Error::Conflict => {
                SqlState::SerializationFailure.error(format_args!("{error}; try it again"))
            }
            transaction::Error::Timeout => SqlState::QueryCanceled.error(error),
            transaction::Error::TooLarge => SqlState::ProgramLimitExceeded
                .error("a key exceeds 4 KiB, a row 512 KiB, or the transaction its limit of writes"),
            _ => SqlState::StatementCompletionUnknown.error(error),
        }
    }
}
