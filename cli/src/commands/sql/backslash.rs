//! The commands of `psql` that the shell knows. They query `information_schema`, so they work on any backend.

pub(super) enum Backslash {
    Quit,
    Help,
    /// `pg_dump` turns other commands off and on. Those of this shell can do no harm.
    Restriction,
    Unknown,
    /// A query for the tables and views.
    Relations(String),
    /// A query for the columns of one. It has no rows if that one is missing.
    Columns(String),
}

pub(super) const HELP: &str = r"End each statement with a semicolon.
  \d       list the tables and views; \dt and \dv list one kind
  \d NAME  list the columns of a table or view
  \q       quit
";

const RELATIONS: &str =
    "SELECT table_name AS name, CASE table_type WHEN 'VIEW' THEN 'view' ELSE 'table' END AS type
    FROM information_schema.tables";

const COLUMNS: &str = "SELECT column_name AS column,
        concat(data_type, '(' || character_maximum_length || ')', '(' || numeric_precision || ',' || numeric_scale || ')') AS type,
        CASE is_nullable WHEN 'NO' THEN 'not null' ELSE '' END AS nullable,
        concat(column_default, 'generated ' || lower(identity_generation)) AS default
    FROM information_schema.columns";

impl Backslash {
    /// `None` for a line of SQL.
    pub(super) fn parse(line: &str) -> Option<Self> {
        if line.trim().trim_end_matches(';').eq_ignore_ascii_case("help") {
            return Some(Self::Help);
        }
        // Some editors begin a file with a byte order mark.
        let line = line.trim_start_matches('\u{feff}').trim_start().strip_prefix('\\')?;
        let line = line.trim_end().trim_end_matches(';');
        let (command, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let list = |filter| Self::Relations(format!("{RELATIONS} {filter} ORDER BY name"));
        Some(match (command.trim_end_matches('+'), argument.trim()) {
            ("q", "") => Self::Quit,
            ("?", "") => Self::Help,
            ("d", "") => list(""),
            ("dt", "") => list("WHERE table_type <> 'VIEW'"),
            ("dv", "") => list("WHERE table_type = 'VIEW'"),
            ("d", name) => Self::describe(name.strip_prefix("public.").unwrap_or(name)),
            ("restrict" | "unrestrict", _) => Self::Restriction,
            _ => Self::Unknown,
        })
    }

    fn describe(written: &str) -> Self {
        let name = match written.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
            Some(quoted) => quoted.replace("\"\"", "\""),
            None => written.to_ascii_lowercase(),
        };
        Self::Columns(format!(
            "{COLUMNS} WHERE table_name = '{}' ORDER BY ordinal_position",
            name.replace('\'', "''")
        ))
    }
}
