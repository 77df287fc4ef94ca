SELECT * FROM numbers;
SELECT * FROM names;
SELECT * FROM times;
SELECT * FROM stars;
SELECT * FROM early;
BEGIN;
INSERT INTO t (id) VALUES (3) RETURNING half, third, early, code, word;
ROLLBACK;
