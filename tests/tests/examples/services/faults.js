// Runs service.js with the faults that the orders name. Usage: faults.js PORT DATABASE
const fs = require("node:fs");
const inbox = require("../../../../docs/examples/inbox.js");

/** Each fault happens once. Its file survives a crash. */
function isDue(fault, { order }) {
  if (!order.endsWith(fault) || fs.existsSync(order)) return false;
  fs.writeFileSync(order, "");
  return true;
}

function fail(receipt) {
  if (isDue("fail", receipt)) throw new Error("no connection to the bank");
  return receipt;
}

const { once } = inbox;
inbox.once = async (db, key, fence, effect, digest) => {
  const receipt = await once(db, key, fence, (tx) => {
    const result = effect(tx);
    return result.then ? result.then(fail) : fail(result);
  }, digest);
  if (isDue("crash", receipt)) process.kill(process.pid, "SIGKILL");
  return receipt;
};
require("../../../../docs/examples/service.js");
