- match: { prefix: "/payments/commit-then-go-down" }
  route:
    cluster: payments
    timeout: 0s
    retry_policy: { retry_on: "reset,connect-failure", num_retries: 2 }
