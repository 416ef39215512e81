CREATE TABLE inbox (
    key        text        PRIMARY KEY,
    fence      bigint      NOT NULL,
    response   text,       -- NULL until the effect is committed
    created_at timestamptz NOT NULL DEFAULT now()
);
CREATE INDEX inbox_by_age ON inbox (created_at);

CREATE TABLE outbox (
    id      text PRIMARY KEY,
    topic   text NOT NULL,
    payload text NOT NULL
);
