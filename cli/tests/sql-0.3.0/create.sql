-- Seedbed 0.3.0 made db/ from this script. It then gave answers.jsonl for queries.sql.
-- The zeros at the end of its log are cut off.
CREATE TABLE t (
    id integer PRIMARY KEY, half integer DEFAULT 2.5, third text DEFAULT 1 / 3.0, early timestamp DEFAULT '24-05-06',
    code char(3) DEFAULT 'a ', word varchar(9) DEFAULT '01-02-03' UNIQUE
);
CREATE TABLE words (date integer, current_date real, isnull boolean, extract text, leading text);
CREATE INDEX ON words (date);
INSERT INTO t (id, word) VALUES (1, 'x'), (2, 'y');
INSERT INTO words VALUES (1, 2.5, true, 'abc', ' b ');
CREATE VIEW numbers AS SELECT 0.1+0.2 AS sum, 2.5::int AS cast, avg(DISTINCT id), round(avg(id) + 1), round(7, 1) / 3 AS seventh FROM t;
CREATE VIEW names AS SELECT date notnull, current_date, isnull, substring(extract, '2'), trim(leading || '') FROM words -- end
;
CREATE VIEW times (first) AS SELECT timestamp '01-02-03', a FROM (SELECT 1.50) round (a) ORDER BY round(a);
CREATE VIEW early AS SELECT count(*), '01-02-03' FROM t WHERE early = '24-05-06' AND word <> '24-05-06';
CREATE VIEW stars AS SELECT * FROM words, t WHERE id = date;
