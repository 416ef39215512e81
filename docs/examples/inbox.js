// `db` is a `DatabaseSync` of `node:sqlite`.
const TABLE = "CREATE TABLE inbox (key text PRIMARY KEY, fence bigint NOT NULL, response text);";
// Adds the key, or waits for the attempt that has it.
const CLAIM = `
INSERT INTO inbox (key, fence) VALUES (?, ?) ON CONFLICT (key) DO UPDATE
SET fence = CASE WHEN excluded.fence > inbox.fence THEN excluded.fence ELSE inbox.fence END
RETURNING fence, response
`;

/** Runs `effect` once for each key, and returns its result to all attempts. */
function once(db, key, fence, effect) {
  db.exec("BEGIN IMMEDIATE");
  try {
    let { fence: highest, response } = db.prepare(CLAIM).get(key, fence);
    if (response === null) {
      if (fence < highest) throw new Error("a newer attempt has started");
      response = JSON.stringify(effect(db));
      db.prepare("UPDATE inbox SET response = ? WHERE key = ?").run(response, key);
    }
    db.exec("COMMIT");
    return JSON.parse(response);
  } catch (error) {
    db.exec("ROLLBACK");
    db.prepare(CLAIM).get(key, fence); // From now on, older attempts do nothing.
    throw error;
  }
}
