-- A transaction for pgbench. It locks a key, inserts the key's next versions, and dawdles, so that later ids commit first.
\set key random(1, 100)
\set pause random(0, 10000)
\set fate random(1, 10)
BEGIN;
UPDATE keys SET version = version + :rows WHERE key = :key RETURNING version \gset
INSERT INTO outbox (event_type, key, payload)
SELECT concat('events-', :key % 2), :key, jsonb_build_object('version', version, 'filler', repeat('x', 100))
FROM generate_series(:version - :rows + 1, :version) version;
\sleep :pause us
\if :fate = 1
ROLLBACK;
\else
COMMIT;
\endif
