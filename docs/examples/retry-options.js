// pay.js with axios 1.23 and axios-retry 4.5, or with got 16.4. Keep pay.js next to this file, and set its variables.
//
//     node retry-options.js axios
//     node retry-options.js got

const { TIMEOUT_MS, attemptSignal, main, retryDelay } = require("./pay.js");

async function payWithAxios(url, headers, body, deadline) {
  // axios-retry only sees errors, but a 2xx can ask for a retry too.
  const client = require("axios").create({ responseType: "text", maxRedirects: 0, validateStatus: () => false });
  // Half a response has a status, but no data.
  const whole = (response) =>
    typeof response?.data === "string" ? { status: response.status, headers: response.headers, body: response.data } : undefined;
  // axios's own timeout never ends a response that trickles.
  client.interceptors.request.use((config) => Object.assign(config, { signal: attemptSignal(deadline) }));
  let attempts = 0;
  let wait;
  require("axios-retry").default(client, {
    retries: Infinity,
    retryCondition: (error) => (wait = retryDelay(whole(error.response), ++attempts, deadline)) > 0,
    retryDelay: () => wait,
    // The last attempt's signal would cut the wait short.
    onRetry: (_count, _error, config) => delete config.signal,
  });
  return whole(await client.post(url, Buffer.from(body), { headers }).catch((error) => error.response));
}

async function payWithGot(url, headers, body, deadline) {
  const { default: got, HTTPError } = require("got");
  const result = (response) => ({ status: response.statusCode, headers: response.headers, body: response.body });
  // Other errors can have half a response.
  const whole = (error) => (error instanceof HTTPError ? result(error.response) : undefined);
  // got only retries errors, but a 2xx can ask for a retry too.
  const rejectIfUnfinished = (response) => {
    if (response.headers["x-should-retry"] === "true") throw new HTTPError(response);
    return response;
  };
  const options = {
    followRedirect: false,
    hooks: { afterResponse: [rejectIfUnfinished] },
    timeout: { request: TIMEOUT_MS },
    signal: AbortSignal.timeout(Math.max(0, deadline - Date.now())),
    retry: {
      // got's own rules retry neither POST nor 409.
      enforceRetryRules: false,
      calculateDelay: ({ error, attemptCount }) => retryDelay(whole(error), attemptCount, deadline),
    },
  };
  return got.post(url, { headers, body, ...options }).then(result, whole);
}

const pay = { axios: payWithAxios, got: payWithGot }[process.argv[2]];
if (!pay) throw new Error("Name a library: axios or got");
main(pay);
