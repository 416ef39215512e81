- match: { prefix: /payments/down }
  route: { cluster: down, retry_policy: { retry_on: 5xx, num_retries: 2 } }
- match: { safe_regex: { regex: "/[a-z]+/in-pairs" } }
  route:
    cluster: payments
    retry_policy: { retry_on: 5xx, num_retries: 1, per_try_timeout: 0.1s }
    hedge_policy: { hedge_on_per_try_timeout: true }
- match: { prefix: /payments }
  route: { cluster: payments, retry_policy: { retry_on: 5xx, num_retries: 1 } }
