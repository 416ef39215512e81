// Sends a payment with a client library, and says how that ends.

const axios = require("axios");
const { default: axiosRetry, isRetryableError } = require("axios-retry");
const got = require("got").default;

SNIPPET

const API = "https://api.example.com";
const payment = { amount: 1200, currency: "eur" };
const headers = { "Idempotency-Key": crypto.randomUUID() };

const libraries = {
  stripe() {
    const { hostname: host, port } = new URL(API);
    const Stripe = require("stripe");
    return new Stripe("sk_test", { host, port, protocol: "http" }).charges.create(payment);
  },
  openai() {
    const OpenAI = require("openai");
    const client = new OpenAI({ apiKey: "sk_test", baseURL: API });
    return client.post("/payments", { body: payment, headers });
  },
  axios() {
    return axios.post(`${API}/payments`, payment, { headers });
  },
  got() {
    return client.post(`${API}/payments`, { json: payment, headers });
  },
};

libraries["LIBRARY"]().then(
  (payment) => console.log("success:", payment),
  (error) => console.log("error:", error.message),
);
