//! Random schemas, writes and queries. No query can fail, and sums of reals are exact, so every plan has one answer.

use fastrand::Rng;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Integer,
    Real,
    Text,
    Boolean,
    Timestamp,
}

/// The columns of every table.
const COLUMNS: [(&str, &str, Kind); 7] = [
    ("a", "integer", Kind::Integer),
    ("b", "integer", Kind::Integer),
    ("c", "integer", Kind::Integer),
    ("r", "double precision", Kind::Real),
    ("t", "text", Kind::Text),
    ("f", "boolean", Kind::Boolean),
    ("w", "timestamp", Kind::Timestamp),
];
const TABLES: [&str; 3] = ["t0", "t1", "t2"];

/// The parts of a query.
pub(crate) struct Query {
    pub(crate) outputs: Vec<String>,
    pub(crate) from: String,
    pub(crate) condition: String,
}

pub(crate) struct Generator {
    pub(crate) rng: Rng,
    /// The aliases in scope. Each has all of [`COLUMNS`].
    scope: Vec<String>,
    aliases: usize,
}

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        Self { rng: Rng::with_seed(seed), scope: Vec::new(), aliases: 0 }
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }

    fn list(&mut self, most: usize, mut item: impl FnMut(&mut Self) -> String) -> Vec<String> {
        (0..self.rng.usize(1..=most)).map(|_| item(self)).collect()
    }

    fn key(&mut self) -> String {
        let mut names = COLUMNS.map(|(name, ..)| name);
        self.rng.shuffle(&mut names);
        names[..self.rng.usize(1..=3)].join(", ")
    }

    pub(crate) fn schema(&mut self) -> Vec<String> {
        let columns = COLUMNS.map(|(name, declared, _)| format!("{name} {declared}")).join(", ");
        let table = |name| {
            let key = if self.rng.bool() { format!(", PRIMARY KEY ({})", self.key()) } else { String::new() };
            format!("CREATE TABLE {name} ({columns}{key})")
        };
        TABLES.map(table).into()
    }

    /// A write or a new index. It may violate a constraint.
    pub(crate) fn change(&mut self) -> String {
        let table = self.pick(&TABLES);
        self.scope = vec![table.to_owned()];
        match self.rng.u8(..20) {
            0 => format!("DELETE FROM {table} WHERE {} AND {}", self.condition(1), self.condition(0)),
            1 | 2 => {
                let (name, _, kind) = self.pick(&COLUMNS);
                format!("UPDATE {table} SET {name} = {} WHERE {}", self.operand(kind), self.condition(1))
            }
            3 | 4 => format!("CREATE {}INDEX ON {table} ({})", self.pick(&["", "", "UNIQUE "]), self.key()),
            _ => format!("INSERT INTO {table} VALUES ({})", COLUMNS.map(|it| self.literal(it.2)).join(", ")),
        }
    }

    pub(crate) fn query(&mut self) -> Query {
        self.scope.clear();
        let from = self.tables(2);
        let output = |generator: &mut Self| {
            let (kind, depth) = (generator.pick(&COLUMNS).2, generator.pick(&[0, 0, 2]));
            if depth == 0 { generator.column(kind) } else { generator.expression(kind, depth) }
        };
        let depth = self.rng.u8(..3);
        Query { outputs: self.list(3, output), condition: self.condition(depth), from }
    }

    /// Adds its aliases to the scope.
    fn tables(&mut self, joins_max: u8) -> String {
        let mut from = self.table();
        for _ in 0..self.rng.u8(..=joins_max) {
            let (kind, table) = (self.pick(&["JOIN", "JOIN", "LEFT JOIN", "RIGHT JOIN"]), self.table());
            let (of, depth) = (self.pick(&COLUMNS).2, self.rng.u8(..2));
            let equality = format!("{} = {} AND ", self.column(of), self.column(of));
            from += &format!(
                " {kind} {table} ON {}{}",
                self.pick(&[equality.as_str(), ""]),
                self.condition(depth)
            );
        }
        from
    }

    fn table(&mut self) -> String {
        let mut source = self.pick(&TABLES).to_owned();
        if self.rng.u8(..5) == 0 {
            let outer = std::mem::replace(&mut self.scope, vec![source.clone()]);
            let outputs = COLUMNS.map(|(name, _, kind)| match self.rng.u8(..4) {
                0 => format!("{} AS {name}", self.expression(kind, 1)),
                _ => name.to_owned(),
            });
            let (distinct, condition) = (self.pick(&["", "DISTINCT "]), self.condition(0));
            let more =
                format!("{} SELECT * FROM t0", self.pick(&["UNION", "UNION ALL", "EXCEPT", "INTERSECT"]));
            let rest = self.pick(&["", "", &more, "ORDER BY 1, 2, 3, 4, 5, 6, 7 LIMIT 4"]);
            source =
                format!("(SELECT {distinct}{} FROM {source} WHERE {condition} {rest})", outputs.join(", "));
            self.scope = outer;
        }
        self.aliases += 1;
        self.scope.push(format!("x{}", self.aliases));
        format!("{source} x{}", self.aliases)
    }

    fn literal(&mut self, kind: Kind) -> String {
        match kind {
            _ if self.rng.u8(..10) == 0 => {
                let declared = COLUMNS.iter().find(|it| it.2 == kind).expect("each kind has a column").1;
                format!("CAST(NULL AS {declared})")
            }
            Kind::Integer => self.rng.i8(-3..6).to_string(),
            Kind::Real => format!("{:.1}", f64::from(self.rng.i8(-4..8)) / 2.0),
            Kind::Text => format!("'{}'", self.pick(&["", "a", "a ", "ab", "b", "B", "é", "a\u{1}"])),
            Kind::Boolean => self.rng.bool().to_string(),
            Kind::Timestamp => format!("timestamp '{}-01-01'", self.pick(&[1969, 1970, 2024])),
        }
    }

    fn column(&mut self, kind: Kind) -> String {
        let name = self.pick(&Vec::from_iter(COLUMNS.iter().filter(|it| it.2 == kind))).0;
        format!("{}.{name}", self.scope[self.rng.usize(..self.scope.len())])
    }

    fn operand(&mut self, kind: Kind) -> String {
        if self.rng.bool() { self.literal(kind) } else { self.column(kind) }
    }

    /// A query with one column. It may read the scope around it.
    fn subquery(&mut self, output: impl FnOnce(&str) -> String) -> String {
        let outer = self.scope.clone();
        let from = self.tables(0);
        let output = output(self.scope.last().expect("the table has an alias"));
        let query = format!("(SELECT {output} FROM {from} WHERE {})", self.condition(0));
        self.scope = outer;
        query
    }

    fn expression(&mut self, kind: Kind, depth: u8) -> String {
        let Some(depth) = depth.checked_sub(1) else { return self.operand(kind) };
        let (left, right) = (self.expression(kind, depth), self.expression(kind, depth));
        match (self.rng.u8(..7), kind) {
            (0, _) => format!("coalesce({left}, {right})"),
            (1, _) => format!("nullif({left}, {right})"),
            (2, _) => format!("CASE WHEN {} THEN {left} ELSE {right} END", self.condition(depth)),
            (3, Kind::Integer) => format!("({left} / nullif({right}, 0))"),
            (4, Kind::Integer) => {
                let function = self.pick(&["count", "min", "max"]);
                self.subquery(|alias| format!("{function}({alias}.b)"))
            }
            (_, Kind::Integer | Kind::Real) => format!("({left} {} {right})", self.pick(&["+", "-"])),
            (_, Kind::Text) => format!("({left} || {right})"),
            (_, Kind::Boolean) => format!("({})", self.condition(depth)),
            (_, Kind::Timestamp) => format!("greatest({left}, {right})"),
        }
    }

    fn condition(&mut self, depth: u8) -> String {
        let (name, _, kind) = self.pick(&COLUMNS);
        // Integers and reals compare with each other.
        let is_mixed = matches!(kind, Kind::Integer | Kind::Real) && self.rng.u8(..4) == 0;
        let other = if is_mixed { self.pick(&[Kind::Integer, Kind::Real]) } else { kind };
        let (column, not) = (self.column(kind), self.pick(&["", "", "NOT "]));
        let test = self.pick(&["=", "=", "<>", "<", "<=", ">", ">="]);
        match self.rng.u8(..if depth == 0 { 7 } else { 16 }) {
            0 | 1 => format!("{column} {test} {}", self.operand(other)),
            2 => format!("{} {test} {column}", self.operand(other)),
            3 => format!("{column} {not}BETWEEN {} AND {}", self.operand(other), self.operand(other)),
            4 => format!("{column} {not}IN ({})", self.list(4, |it| it.operand(other)).join(", ")),
            5 => format!("{column} IS {not}NULL"),
            6 => format!("{} {not}LIKE '{}'", self.column(Kind::Text), self.pick(&["a%", "_", "%b"])),
            7 => format!("{} {test} {}", self.expression(kind, depth), self.expression(other, depth - 1)),
            8 => format!("{column} {not}IN {}", self.subquery(|alias| format!("{alias}.{name}"))),
            9 => format!("{not}EXISTS {}", self.subquery(|_| "1".to_owned())),
            10 => format!("{column} IS {not}DISTINCT FROM {}", self.operand(other)),
            _ => {
                let joint = self.pick(&["AND", "AND", "OR"]);
                format!("{not}({} {joint} {})", self.condition(depth - 1), self.condition(depth - 1))
            }
        }
    }
}
