SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA latchkey;
CREATE FUNCTION latchkey.clock() RETURNS bigint
    LANGUAGE sql
    AS $$SELECT (extract(epoch FROM clock_timestamp()) * 1000000)::bigint$$;
CREATE FUNCTION latchkey.list(kind smallint, after bytea, most bigint) RETURNS TABLE(name bytea, version bigint, value bytea)
    LANGUAGE sql STABLE
    SET enable_sort TO 'off'
    SET enable_bitmapscan TO 'off'
    SET enable_seqscan TO 'off'
    AS $$
    SELECT e.name, e.version, e.value FROM latchkey.entries AS e
    WHERE e.collection = kind AND e.until IS NULL AND e.name > after
    ORDER BY e.name LIMIT most
$$;
CREATE PROCEDURE latchkey.swap(IN patience text, IN kind smallint, IN names bytea[], IN deadlines bigint[], IN expected bigint[], IN new_versions bigint[], IN new_values bytea[], IN new_ends bigint[], IN counted integer[], IN counters text[], IN amounts bigint[], INOUT began bigint, INOUT ended bigint, INOUT versions bigint[], INOUT contents bytea[])
    LANGUAGE plpgsql
    AS $$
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
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE latchkey.counts (
    counter text NOT NULL,
    n bigint NOT NULL
);
CREATE TABLE latchkey.entries (
    version bigint NOT NULL,
    until bigint,
    collection smallint NOT NULL,
    name bytea NOT NULL,
    value bytea NOT NULL
);
CREATE TABLE latchkey.schema_version (
    version integer NOT NULL
);
INSERT INTO latchkey.entries VALUES (3572048895769657280, NULL, 8, '\x0000000000000000000000000000000000000000000000000000000000000000', '\x017b226964223a31343836353832333739333437303131393131312c22626f726e5f7573223a313739383939373139393537343932322c2261745f7573223a313739383939373139393537343932332c2267617073223a5b5b313739383939373139393537343932322c313739383939373139393537343932335d5d2c226c6f7373223a6e756c6c2c22696e636f6d706c657465223a66616c73652c22646f756274735f746f6b656e735f6265666f72655f7573223a302c22636c6f636b5f7573223a313739383939373139393537343932327d');
INSERT INTO latchkey.entries VALUES (-1908287765149307441, NULL, 4, '\x214284fe9de10000000000000000000000000000000000000000000000000000', '\x017b226964223a22323134323834666539646531222c226e616d65223a22616e6e61222c22726f6c65223a226f70657261746f72222c226d61795f7365655f626f64696573223a66616c73652c22637265617465645f61745f7573223a313739383939373139393538353033362c22657870697265735f61745f7573223a313830363737333139393538353033362c22646967657374223a2235306238393762336265623461323331663661393537643534386533303530326337663339623735663630376562383865306566653436346361656231616234227d0a38306130633631353964616431663339363637616532353564643465316566646632643937613838616438303630663665323262646237643166303539616431');
INSERT INTO latchkey.entries VALUES (-810619507980801617, NULL, 3, '\xfff99bd252f77de7000000000000000000000000000000000000000000000000', '\x017b226e756d626572223a302c2261745f7573223a313739383939373139393538353734362c227068617365223a226f7574636f6d65222c22616374696f6e223a226372656174655f746f6b656e222c226163746f72223a22636f6d6d616e64206c696e65222c2261646472657373223a226c6f63616c222c2272657175657374223a22222c22726561736f6e223a22616e6e6120286f70657261746f7229222c227375626a656374223a22323134323834666539646531222c22666f726365223a66616c73657d');
INSERT INTO latchkey.entries VALUES (3434217319858150716, NULL, 17, '\xfff99bd25389c27f000000000000000000000000000000000000000000000000', '\x017b2270726576696f7573223a6e756c6c2c22656e7472696573223a5b5b313739383939373139393538353831362c2261323139653365653963346131396161323437356234616466353332613762663439326633303563646236643430623436613063323233623035653662313164225d5d2c226e756d626572223a313739383939373139303030303030307d0a65303061393338643236323461323862643632623165333865393439326666383034303437393038663435636666653764303133373263356332333031633862');
INSERT INTO latchkey.schema_version VALUES (1);
ALTER TABLE ONLY latchkey.counts
    ADD CONSTRAINT counts_pkey PRIMARY KEY (counter);
ALTER TABLE ONLY latchkey.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (collection, name);
CREATE INDEX ends ON latchkey.entries USING btree (until) WHERE (until IS NOT NULL);
CREATE INDEX listed ON latchkey.entries USING btree (collection, name) WHERE (until IS NULL);
