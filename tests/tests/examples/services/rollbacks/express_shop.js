// The shop of run.py, in Express.

const fs = require("node:fs");
const http = require("node:http");
const { createRequire } = require("node:module");
const express = require("express");
const pg = require("pg");

const FILE = require.resolve("../../../../../docs/examples/rollbacks/rollbacks.js");
const { cannotRollBack, retryAfterRollback, transaction } = require(FILE);

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const client = new pg.Client({ connectionString: process.env.DATABASE_URL });
const book = (db, name, amount = 1) => db.query("INSERT INTO payments VALUES ($1, $2)", [name, amount]);

/** Uses each of Node's two HTTP clients. */
function callProvider(name, amount) {
  const url = process.env.PROVIDER_URL + name;
  if (amount === "12,50") return fetch(url);
  return new Promise((resolve) => http.get(url, (response) => response.resume().on("end", resolve)));
}

async function work(db, name, amount) {
  if (name === "savepoint") await db.query("SAVEPOINT inner_work");
  if (name === "other-connection") await book(client, name);
  else if (name === "provider") await callProvider(name, amount);
  else if (name === "declared") cannotRollBack();
  else await book(db, name);
  if (name === "savepoint") await db.query("RELEASE inner_work");
  if (name === "validated" && !/^\d+$/.test(amount)) throw Object.assign(new Error("Invalid amount"), { status: 400 });
  if (name === "sql-commit") await db.query("SELECT 1; COMMIT");
  if (name !== "after-commit" && BigInt(amount) > 9999) await book(db, name, amount);
}

async function pay(request, response) {
  const name = request.path.replace("/pay/", "");
  if (name === "earlier-transaction") await transaction(pool, (db) => book(db, name));
  try {
    await transaction(pool, (db) => work(db, name, request.body.amount));
  } finally {
    if (name === "write-after-rollback") await book(pool, name);
  }
  if (name === "failing-hook") await transaction(pool, (db) => book(db, name, 40001));
  BigInt(request.body.amount);
  response.sendStatus(201);
}

async function charge(amount) {
  fs.appendFileSync(process.env.CHARGES, `${amount}\n`);
  if (amount === "13") throw new Error("The provider's response is lost");
}

const app = express();
app.use(express.urlencoded(), (request, response, next) => pool.query("SELECT 'the user'").then(() => next(), next));
app.post("/pay/unmarked", pay);
app.post("/pay/:name", retryAfterRollback, pay);
new Function("require", "app", "pool", "provider", process.env.SNIPPET)(createRequire(FILE), app, pool, { charge });
client.connect().then(() => app.listen(process.env.PORT, "127.0.0.1"));
