package main

import (
	"context"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"strconv"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-retryablehttp"
)

func shouldRetry(ctx context.Context, response *http.Response, err error) (bool, error) {
	if response != nil && response.Header.Get("x-should-retry") != "" {
		return response.Header.Get("x-should-retry") == "true", nil
	}
	return retryablehttp.DefaultRetryPolicy(ctx, response, err)
}

func wait(min, max time.Duration, retried int, response *http.Response) time.Duration {
	pause := rand.Float64() * float64(retryablehttp.DefaultBackoff(min, max, retried, nil))
	after := 0
	if response != nil {
		after, _ = strconv.Atoi(response.Header.Get("Retry-After"))
	}
	return time.Duration(pause) + time.Duration(after)*time.Second
}

func main() {
	client := retryablehttp.NewClient()
	client.HTTPClient.Timeout = 10 * time.Second
	client.CheckRetry, client.Backoff, client.RetryMax = shouldRetry, wait, 10

	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	payment := []byte(`{"amount": 1200, "currency": "EUR", "reference": "invoice-7"}`)
	request, err := retryablehttp.NewRequestWithContext(ctx, "POST", "https://api.example.com/payments", payment)
	if err != nil {
		panic(err)
	}
	request.Header.Set("Idempotency-Key", uuid.NewString())
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		panic(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	fmt.Println(string(body))
}
