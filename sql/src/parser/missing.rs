//! The names of features that PostgreSQL has and this database lacks. They tell valid SQL from a mistake.
//!
//! The lists follow the index of PostgreSQL's manual, and leave out its internal names.

use super::ast::Name;
use super::token::Token;
use super::{Parser, is_among};
use crate::error::{Error, Result, SqlState, unsupported};

/// The missing names of one kind. Blanks separate the items of each list.
pub(crate) struct Names {
    kind: &'static str,
    /// The error for a name that PostgreSQL lacks too.
    undefined: SqlState,
    whole: &'static str,
    prefixes: &'static str,
}

impl Names {
    pub(crate) fn has(&self, name: &str) -> bool {
        self.whole.split_ascii_whitespace().any(|known| known == name)
            || self.prefixes.split_ascii_whitespace().any(|prefix| name.starts_with(prefix))
    }

    /// The error for a name that this database does not know.
    pub(crate) fn error(&self, Name { text, place }: &Name) -> Error {
        if self.has(text) {
            return unsupported(format_args!("\"{text}\"")).at(*place);
        }
        self.undefined.error(format_args!("the {} \"{text}\" does not exist", self.kind)).at(*place)
    }
}

pub(crate) const FUNCTIONS: Names = Names {
    kind: "function",
    undefined: SqlState::UndefinedFunction,
    whole: "acos acosd acosh age area ascii asin asind asinh atan atan2 atan2d atand atanh bool box btrim cardinality
        casefold cbrt character_length chr circle clock_timestamp col_description concat_ws corr cos cosd cosh cot
        cotd crc32 cume_dist currval date date_add date_bin date_part date_subtract date_trunc daterange decode
        degrees dense_rank div encode erf erfc every exp factorial first_value float4 float8 format format_type gamma
        gcd gen_random_uuid grouping initcap isempty isfinite lag last_value lastval lcm lead left lgamma line ln
        localtime localtimestamp log log10 lpad lseg ltrim md5 min_scale mode nextval normalize nth_value ntile
        num_nonnulls num_nulls numrange obj_description octet_length overlay parse_ident percent_rank pi point polygon
        position pow power radians rank repeat reverse right row_number row_to_json rpad rtrim scale setseed setval
        setweight sign sin sind sinh split_part starts_with statement_timestamp strpos tan tand tanh text timeofday
        timezone transaction_timestamp translate trim_array trim_scale trunc tsrange tstzrange unistr unnest var_pop
        var_samp variance version width_bucket any_value current_database current_query current_time",
    prefixes: "array_ bit_ bool_ convert covar_ current_s enum_ generate_ get_ has_ inet_ int2 int4 int8 json justify_ lo_
        make_ percentile_ pg_ phraseto_ plainto_ quote_ random range_ regexp_ regr_ set_ sha2 sha3 sha5 stddev
        string_ to_ ts_ txid_ uuid websearch_ xml xpath",
};

/// Functions without parentheses, system columns, and further columns of `information_schema`.
pub(crate) const COLUMNS: Names = Names {
    kind: "column",
    undefined: SqlState::UndefinedColumn,
    whole: "cmax cmin ctid current_catalog current_role current_schema current_time current_user localtime session_user
        system_user tableoid user xmax xmin character_octet_length character_set_name collation_name datetime_precision
        generation_expression identity_increment identity_start is_generated is_insertable_into is_updatable
        numeric_precision_radix",
    prefixes: "udt_",
};

pub(super) const TYPES: Names = Names {
    kind: "type",
    undefined: SqlState::UndefinedObject,
    whole: "bit box bytea char cidr circle daterange inet int4range int8range interval line lseg money name national
        nchar numrange oid path point polygon record tid time timetz tsquery tsrange tstzrange tsvector unknown uuid varbit
        xid xid8 xml datemultirange int4multirange int8multirange nummultirange tsmultirange tstzmultirange",
    prefixes: "json macaddr pg_ reg",
};

pub(crate) const SETTINGS: Names = Names {
    kind: "setting",
    undefined: SqlState::UndefinedObject,
    whole: "all config_file constraint_exclusion data_directory from_collapse_limit hba_file is_superuser join_collapse_limit
        listen_addresses password_encryption plan_cache_mode port random_page_cost role seed seq_page_cost ssl work_mem",
    prefixes: "autovacuum cpu_ deadlock_ debug_ default_ effective_ enable_ geqo idle_ jit lc_ log_ maintenance_ max_ min_
        parallel_ session_ shared_ tcp_ temp_ track_ transaction_ vacuum_ wal_",
};

/// Commas separate the phrases of the following lists.
pub(super) const STATEMENTS: &str = "analyze, analyse, call, checkpoint, close, cluster, comment on, declare, discard, do,
    execute, fetch, grant, import foreign schema, listen, load, lock, merge, move, notify, prepare, reassign owned,
    refresh materialized view, reindex, release, reset, revoke, savepoint, security label, table, unlisten";

/// The words after `CREATE`, `ALTER` or `DROP`.
pub(super) const OBJECTS: &str = "access method, aggregate, cast, collation, constraint trigger, conversion, database,
    default privileges, domain, event trigger, extension, foreign data wrapper, foreign table, function, global, group,
    index, language, large object, local, materialized view, operator, or replace function, or replace procedure,
    or replace, owned, policy, procedure, publication, recursive view, role, routine, rule, schema, sequence, server,
    statistics, subscription, system, tablespace, temp, temporary, text search, transform, trigger, type, unlogged, user,
    view";

/// These phrases follow an expression or a table. A rule may have taken the first word for an alias.
const CLAUSES: &str = "at time zone, at local, collate, escape, fetch first, fetch next, for key share, for no key update,
    for read only, for share, for update, full join, full outer join, natural, not similar to, operator, overlaps,
    similar to, similar, tablesample, window, with check option, with cascaded check option, with local check option,
    within group, current of, grouping sets, variadic";

fn phrases(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim_ascii)
}

impl Parser<'_> {
    /// Fails if one of these phrases is next. The feature's name is `context`, and then the phrase.
    pub(super) fn refuse(&self, context: &str, list: &str) -> Result<()> {
        match phrases(list).find(|phrase| self.sees(phrase)) {
            Some(phrase) => {
                let words = phrase.trim_end_matches([' ', '(']).to_uppercase();
                Err(unsupported(format!("{context} {words}").trim_ascii()).at(self.place()))
            }
            None => Ok(()),
        }
    }

    /// Fails if one of these phrases is next. They all belong to one feature.
    pub(super) fn refuse_as(&self, feature: &str, list: &str) -> Result<()> {
        self.refuse("", list).map_err(|_| unsupported(feature).at(self.place()))
    }

    /// The error for a missing feature at the token that no rule accepts.
    pub(super) fn missing_clause(&self) -> Option<Error> {
        let previous = self.next.saturating_sub(1);
        let passed = self.text.get(self.tokens[previous].1.0..self.place().0);
        let feature = match (&self.tokens[previous].0, self.peek()) {
            (_, Token::Symbol("[")) => "an array".to_owned(),
            (Token::Text(_), Token::Text(_)) if passed.is_some_and(|text| text.contains('\n')) => {
                "a string that continues the one of the line before".to_owned()
            }
            (_, Token::Operator(operator)) => format!("the operator {operator:.20}"),
            (Token::Word(word), _) if is_among(word, &["array"]) => "an array".to_owned(),
            _ => phrases(CLAUSES).find(|it| self.sees(it) || self.sees_from(previous, it))?.to_uppercase(),
        };
        Some(unsupported(feature).at(self.place()))
    }
}
