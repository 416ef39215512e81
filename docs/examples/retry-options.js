const shouldRetry = (error, otherwise) => {
  const hint = error.response?.headers["x-should-retry"];
  return hint ? hint === "true" : otherwise;
};

axiosRetry(axios, { retryCondition: (error) => shouldRetry(error, isRetryableError(error)) });

const client = got.extend({
  retry: {
    methods: ["POST"],
    calculateDelay: ({ error, computedValue }) => (shouldRetry(error, true) ? computedValue : 0),
  },
});
