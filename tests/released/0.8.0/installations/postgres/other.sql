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
INSERT INTO latchkey.entries VALUES (-7909897984866978136, NULL, 8, '\x0000000000000000000000000000000000000000000000000000000000000000', '\x017b226964223a31323537393736323132343037383130343739312c22626f726e5f7573223a313739383939373139393435363639372c2261745f7573223a313739383939373139393435363639382c2267617073223a5b5b313739383939373139393435363639372c313739383939373139393435363639385d5d2c226c6f7373223a6e756c6c2c22696e636f6d706c657465223a66616c73652c22646f756274735f746f6b656e735f6265666f72655f7573223a302c22636c6f636b5f7573223a313739383939373139393435363639377d');
INSERT INTO latchkey.entries VALUES (-5681698520345499421, NULL, 4, '\xacdb7239606f0000000000000000000000000000000000000000000000000000', '\x017b226964223a22616364623732333936303666222c226e616d65223a22616e6e61222c22726f6c65223a226f70657261746f72222c226d61795f7365655f626f64696573223a66616c73652c22637265617465645f61745f7573223a313739383939373139393436353834372c22657870697265735f61745f7573223a313830363737333139393436353834372c22646967657374223a2239626464333237383665343230326166363133393435653235636238386638333064303936316535373334396338663863393461616230653030363563623263227d0a64393330643564333631653032356162666361666165633833616564303930363464356433326537386235636532383564643331623362636633653032623633');
INSERT INTO latchkey.entries VALUES (-4887314852970506438, NULL, 3, '\xfff99bd252f94b3e000000000000000000000000000000000000000000000000', '\x017b226e756d626572223a302c2261745f7573223a313739383939373139393436373633312c227068617365223a226f7574636f6d65222c22616374696f6e223a226372656174655f746f6b656e222c226163746f72223a22636f6d6d616e64206c696e65222c2261646472657373223a226c6f63616c222c2272657175657374223a22222c22726561736f6e223a22616e6e6120286f70657261746f7229222c227375626a656374223a22616364623732333936303666222c22666f726365223a66616c73657d');
INSERT INTO latchkey.entries VALUES (-6453327835351299011, NULL, 17, '\xfff99bd25389c27f000000000000000000000000000000000000000000000000', '\x017b2270726576696f7573223a6e756c6c2c22656e7472696573223a5b5b313739383939373139393436373731332c2232393332383637383364393764366362333730636561396432633337386362373365343333363932343939613064333330326531346234633330366332383765225d5d2c226e756d626572223a313739383939373139303030303030307d0a32613537613335653961313538626336316464306439366339373338303830636336653766343130383166326336336261306337626430366438616433666137');
INSERT INTO latchkey.schema_version VALUES (1);
ALTER TABLE ONLY latchkey.counts
    ADD CONSTRAINT counts_pkey PRIMARY KEY (counter);
ALTER TABLE ONLY latchkey.entries
    ADD CONSTRAINT entries_pkey PRIMARY KEY (collection, name);
CREATE INDEX ends ON latchkey.entries USING btree (until) WHERE (until IS NOT NULL);
CREATE INDEX listed ON latchkey.entries USING btree (collection, name) WHERE (until IS NULL);
