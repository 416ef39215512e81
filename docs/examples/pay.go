// Pays an order once, however often you start it. For Go 1.27 or later.
//
//	go build pay.go
//	PAY_URL=... PAY_ORDER=/var/orders/7 PAY_BODY='{"order": "7", "amount": 1200}' ./pay
//
// Exit code 0: paid. 10: not paid, so use a new order. 11: another request has completed the order, so look it up.
// 12: pending, so the payment may still succeed or fail.
// Any other: unknown, so run it again with the same order.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log"
	random "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const retention = 23 * time.Hour // Keep it below the rule's ttl_s. An expired key pays again.

var client = http.Client{
	Timeout:       seconds("PAY_TIMEOUT", 10), // For one attempt, with its body.
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func main() {
	url, order, body := os.Getenv("PAY_URL"), os.Getenv("PAY_ORDER"), os.Getenv("PAY_BODY")
	if url == "" || order == "" || body == "" {
		log.Fatal("Set PAY_URL, PAY_ORDER and PAY_BODY")
	}
	if !strings.HasPrefix(url, "http://") && !strings.HasPrefix(url, "https://") {
		log.Fatal("PAY_URL must start with http:// or https://")
	}
	key, err := storedKey(order, body)
	if err != nil {
		log.Fatal(err)
	}
	response, text, err := pay(url, key, body)
	if err != nil {
		fmt.Println("Unknown:", err)
		os.Exit(1)
	}
	// This request did not run, and no other key would. The request that did may have had another card or amount.
	if response.Header.Get("Idempotency-Order-Status") != "" {
		fmt.Println("Already completed:", response.StatusCode, text)
		os.Exit(11)
	}
	switch status := response.StatusCode; resultOf(response, text) {
	case "succeeded":
		if status == 202 || response.Header.Get("Idempotency-Key-Status") == "202" {
			fmt.Println("Pending:", status, text)
			os.Exit(12)
		}
		fmt.Println("Paid:", status, text)
	case "declined":
		fmt.Println("Not paid:", status, text)
		os.Exit(10)
	default:
		fmt.Println("Unknown:", status, text)
		os.Exit(1)
	}
}

// resultOf returns "succeeded" or "declined". Any other value means that the order may be paid.
func resultOf(response *http.Response, text string) string {
	// The headers count before the status, because even a 2xx or a 402 can leave the result open.
	hint, standing := response.Header.Get("x-should-retry"), response.Header.Get("Idempotency-Key-Standing")
	switch status := response.StatusCode; {
	case hint == "true":
		return "unknown"
	case standing != "":
		// With idempotency-key-reused, the standing is that of another request.
		if status/100 == 2 || strings.Contains(text, "idempotency-replay-unavailable") {
			return standing
		}
	case status/100 == 2:
		return "succeeded"
	// Without a standing, only the service can decline. A 401 says nothing about earlier attempts.
	case (status == 400 || status == 402 || status == 422) && hint == "":
		return "declined"
	}
	return "unknown"
}

// storedKey stores the order with a new key, unless it exists. In a database, insert a row with a unique order id.
func storedKey(order, body string) (string, error) {
	key := rand.Text()
	draft := order + "." + key
	defer os.Remove(draft)
	if err := os.WriteFile(draft, fmt.Appendf(nil, "%s\n%d\n%s", key, time.Now().Unix(), body), 0o600); err != nil {
		return "", err
	}
	if err := sync(draft); err != nil {
		return "", err
	}
	// A link appears whole or not at all, and the first process wins.
	if err := os.Link(draft, order); err != nil && !os.IsExist(err) {
		return "", err
	}
	text, err := os.ReadFile(order)
	if err != nil {
		return "", err
	}
	stored := strings.SplitN(string(text), "\n", 3)
	log.Println("Idempotency-Key:", stored[0])
	created, _ := strconv.ParseInt(stored[1], 10, 64)
	if stored[2] != body || time.Since(time.Unix(created, 0)) > retention {
		return "", errors.New("The order has another body, or is too old. Check whether it is paid")
	}
	return stored[0], sync(filepath.Dir(order))
}

func sync(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Sync()
}

// pay returns the last response and its body, or an error if it got lost.
func pay(url, key, body string) (*http.Response, string, error) {
	deadline := time.Now().Add(seconds("PAY_DEADLINE", 60)) // For all attempts.
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()
	for pause := 0.25; ; pause = min(2*pause, 10) {
		wait := random.Float64() * pause
		response, text, err := attempt(ctx, url, key, body)
		if err != nil {
			log.Println("No complete response:", err)
		} else if shouldRetry(response) {
			wait += retryAfter(response.Header.Get("Retry-After"))
		} else {
			return response, text, nil
		}
		if wait >= time.Until(deadline).Seconds() {
			return response, text, err
		}
		time.Sleep(time.Duration(wait * float64(time.Second)))
	}
}

func attempt(ctx context.Context, url, key, body string) (*http.Response, string, error) {
	request, err := http.NewRequestWithContext(ctx, "POST", url, strings.NewReader(body))
	if err != nil {
		return nil, "", err
	}
	request.Header.Set("Idempotency-Key", key)
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response, string(text), err
}

func shouldRetry(response *http.Response) bool {
	if hint := response.Header.Get("x-should-retry"); hint != "" {
		return hint == "true"
	}
	return response.StatusCode == 429 || (response.StatusCode >= 502 && response.StatusCode <= 504)
}

// retryAfter returns seconds.
func retryAfter(value string) float64 {
	if date, err := http.ParseTime(value); err == nil {
		return max(0, time.Until(date).Seconds())
	}
	number, _ := strconv.ParseUint(value, 10, 64)
	return float64(number)
}

func seconds(variable string, otherwise int) time.Duration {
	number, err := strconv.Atoi(os.Getenv(variable))
	if err != nil {
		number = otherwise
	}
	return time.Duration(number) * time.Second
}
