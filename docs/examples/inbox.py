# `db` is a connection in autocommit mode.
import json

TABLE = "CREATE TABLE inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text);"
# Adds the key, or waits for the attempt that has it.
CLAIM = """
INSERT INTO inbox (key, fence) VALUES (?, ?) ON CONFLICT (key) DO UPDATE
SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END
RETURNING fence, response
"""


def once(db, key, fence, effect):
    """Runs `effect` once for each key, and returns its result to all attempts."""
    db.execute("BEGIN IMMEDIATE")
    try:
        highest, response = db.execute(CLAIM, (key, fence)).fetchone()
        if response is None:
            if fence < highest:
                raise RuntimeError("a newer attempt has started")
            response = json.dumps(effect(db))
            db.execute("UPDATE inbox SET response = ? WHERE key = ?", (response, key))
        db.execute("COMMIT")
        return json.loads(response)
    except BaseException:
        db.execute("ROLLBACK")
        db.execute(CLAIM, (key, fence)).fetchall()  # From now on, older attempts do nothing.
        raise
