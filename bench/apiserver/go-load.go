// Sends requests through net/http, the transport of client-go, and prints how many succeeded as JSON.
package main

import (
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var (
	url      = flag.String("url", "", "URL to request")
	token    = flag.String("token", "", "bearer token")
	body     = flag.String("body", "", "JSON to POST; empty sends GET")
	version  = flag.Int("http", 2, "major HTTP version")
	workers  = flag.Int("workers", 32, "concurrent requests")
	duration = flag.Duration("duration", time.Second, "how long to send")
)

func send(client *http.Client) error {
	method := http.MethodGet
	if *body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequest(method, *url, strings.NewReader(*body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+*token)
	request.Header.Set("Accept", "application/json")
	if *body != "" {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 || response.ProtoMajor != *version {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("unexpected response: %s %s %s", response.Proto, response.Status, text)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

func main() {
	flag.Parse()
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true},
		ForceAttemptHTTP2:   *version == 2,
		MaxIdleConnsPerHost: *workers,
	}}
	// Connect first, so that the HTTP/2 workers share one connection from the start.
	if err := send(client); err != nil {
		log.Fatal(err)
	}
	var requests atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for i := 0; i < *workers; i++ {
		group.Go(func() {
			for time.Since(start) < *duration {
				if err := send(client); err != nil {
					log.Fatal(err)
				}
				requests.Add(1)
			}
		})
	}
	group.Wait()
	fmt.Printf("{\"requests\":%d,\"seconds\":%f}\n", requests.Load(), time.Since(start).Seconds())
}
