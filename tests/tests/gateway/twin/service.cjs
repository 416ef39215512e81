// A payment service that drains on SIGTERM. Files in its folder control it, as for `service.py`.
const fs = require("node:fs");
const { text } = require("node:stream/consumers");
const { setTimeout } = require("node:timers/promises");

const server = require("node:http").createServer(async (request, response) => {
  const order = new URLSearchParams(await text(request)).get("description");
  if (order && fs.existsSync("status")) {
    response.statusCode = Number(fs.readFileSync("status"));
  } else if (order) {
    fs.appendFileSync("ledger", `${order} ${process.argv[2]}\n`);
    while (fs.existsSync(`hold-${order}`)) await setTimeout(20);
  }
  if (!server.listening) response.setHeader("connection", "close");
  response.setHeader("content-type", "application/json");
  response.end(JSON.stringify(response.statusCode === 200 ? { id: order } : { error: { type: "api_error" } }));
});
server.keepAliveTimeout = 0;
server.listen(process.argv[2], "127.0.0.1");
process.on("SIGTERM", () => server.close());
