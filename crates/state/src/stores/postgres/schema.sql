-- What Latchkey keeps in Postgres 14 or later.
--
-- Latchkey runs this file at its first start. Its user must own an empty schema, or be allowed to
-- create one: GRANT CREATE ON DATABASE the_database TO the_user;

DO $$ BEGIN
    IF to_regnamespace('latchkey') IS NULL THEN
        CREATE SCHEMA latchkey;
    END IF;
END $$;

CREATE TABLE latchkey.schema_version (version int NOT NULL);
INSERT INTO latchkey.schema_version VALUES (1);

CREATE TABLE latchkey.entries (
    version bigint NOT NULL,       -- random, never 0
    until bigint,                  -- in µs since 1970; NULL if the entry is listed and has no end
    collection smallint NOT NULL,  -- 0 records, 1 accounts, 2 statistics, 3 audit, 4 tokens, 5 sessions,
                                   -- 6 namespaces, 7 observed, 8 stamps, 9 aliases, 10 refusals
    name bytea NOT NULL,
    value bytea NOT NULL,
    PRIMARY KEY (collection, name)
);
CREATE INDEX listed ON latchkey.entries (collection, name) WHERE until IS NULL;
CREATE INDEX ends ON latchkey.entries (until) WHERE until IS NOT NULL;

CREATE TABLE latchkey.counts (counter text PRIMARY KEY, n bigint NOT NULL);

CREATE FUNCTION latchkey.clock() RETURNS bigint LANGUAGE sql AS
    'SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint';

-- The entries after a name. Until the first ANALYZE after many writes, the planner would rather sort a
-- whole collection than follow the index.
CREATE FUNCTION latchkey.list(kind smallint, after bytea, most bigint)
RETURNS TABLE (name bytea, version bigint, value bytea) LANGUAGE sql STABLE
SET enable_sort = off SET enable_bitmapscan = off SET enable_seqscan = off AS $$
    SELECT e.name, e.version, e.value FROM latchkey.entries AS e
    WHERE e.collection = kind AND e.until IS NULL AND e.name > after
    ORDER BY e.name LIMIT most
$$;

-- Carries out conditional writes independently. Version 0 means no entry: a write from
-- 0 creates, one to 0 deletes, and one to the expected version only compares.
--
-- Writes come in the order of their names, so that two batches never wait for each other.
CREATE PROCEDURE latchkey.swap(
    patience text,             -- how long to wait for other writes to a name
    kind smallint,             -- the collection
    names bytea[],
    deadlines bigint[],        -- after them, nothing is written
    expected bigint[],
    new_versions bigint[],
    new_values bytea[],
    new_ends bigint[],
    counted int[],             -- the place of the write that counts
    counters text[],
    amounts bigint[],
    INOUT began bigint,        -- writes with an earlier deadline did nothing
    INOUT ended bigint,
    INOUT versions bigint[],   -- where they differ from the expected ones, nothing was written
    INOUT contents bytea[]     -- the values of these versions
) LANGUAGE plpgsql AS $$
DECLARE
    first_deadline bigint;
    present record;
BEGIN
    LOOP
        -- A new transaction, since the database may have another isolation level by default.
        ROLLBACK;
        SET TRANSACTION ISOLATION LEVEL READ COMMITTED;
        IF current_setting('synchronous_commit') = 'off' THEN
            SET LOCAL synchronous_commit = on;
        END IF;
        -- Plans are kept. One that is made for a small table must do when it has grown.
        SET LOCAL enable_seqscan = off;
        patience := set_config('lock_timeout', patience, true);

        began := latchkey.clock();
        first_deadline := 9223372036854775807;
        versions := expected;
        contents := array_fill(NULL::bytea, ARRAY[cardinality(names)]);
        FOR i IN 1 .. cardinality(names) LOOP
            CONTINUE WHEN deadlines[i] < began;
            first_deadline := least(first_deadline, deadlines[i]);
            LOOP
                IF expected[i] <> 0 AND new_versions[i] = 0 THEN
                    DELETE FROM latchkey.entries
                    WHERE collection = kind AND name = names[i] AND version = expected[i];
                    EXIT WHEN FOUND;
                ELSIF expected[i] NOT IN (0, new_versions[i]) THEN
                    UPDATE latchkey.entries
                    SET version = new_versions[i], value = new_values[i], until = new_ends[i]
                    WHERE collection = kind AND name = names[i] AND version = expected[i];
                    EXIT WHEN FOUND;
                END IF;

                -- Waits until no other transaction writes to the name. If there is an entry, it
                -- leaves no trace, so that many can read an entry at once.
                INSERT INTO latchkey.entries (version, until, collection, name, value)
                VALUES (new_versions[i], new_ends[i], kind, names[i], new_values[i])
                ON CONFLICT DO NOTHING;
                IF FOUND THEN
                    IF expected[i] <> 0 OR new_versions[i] = 0 THEN
                        DELETE FROM latchkey.entries WHERE collection = kind AND name = names[i];
                    END IF;
                    versions[i] := 0;
                    EXIT;
                END IF;

                SELECT version, value INTO present
                FROM latchkey.entries WHERE collection = kind AND name = names[i];
                -- Otherwise it has just been deleted, or has just become the expected one.
                IF present.version <> expected[i] OR present.version = new_versions[i] THEN
                    versions[i] := present.version;
                    contents[i] := present.value;
                    EXIT;
                END IF;
            END LOOP;
        END LOOP;

        IF cardinality(counted) > 0 THEN
            INSERT INTO latchkey.counts AS c (counter, n)
            SELECT counter, sum(amount) FROM unnest(counted, counters, amounts) AS _ (i, counter, amount)
            WHERE deadlines[i] >= began AND versions[i] = expected[i]
            GROUP BY counter ORDER BY counter
            ON CONFLICT (counter) DO UPDATE SET n = c.n + excluded.n;
        END IF;

        -- A write that had to wait may be too late now.
        ended := latchkey.clock();
        EXIT WHEN ended <= first_deadline;
    END LOOP;
END $$;
