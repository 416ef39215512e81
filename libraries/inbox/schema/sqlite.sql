CREATE TABLE inbox (
    key        TEXT    PRIMARY KEY,
    fence      INTEGER NOT NULL,
    response   TEXT,   -- NULL until the effect is committed
    created_at INTEGER NOT NULL DEFAULT (unixepoch())
);
CREATE INDEX inbox_by_age ON inbox (created_at);

CREATE TABLE outbox (
    id      TEXT PRIMARY KEY,
    topic   TEXT NOT NULL,
    payload TEXT NOT NULL
);
