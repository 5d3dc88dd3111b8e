// Sends a request for each input line `METHOD URL`, and prints the status and body, or "error", as JSON.
//
//go:debug default=go1.26
package main

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"time"
)

func fetch(method, url string) any {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	request, _ := http.NewRequest(method, url, nil)
	response, err := client.Do(request)
	if err != nil {
		return "error"
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "error"
	}
	return map[string]any{"status": response.StatusCode, "body": string(body)}
}

func main() {
	output := json.NewEncoder(os.Stdout)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		method, url, _ := strings.Cut(lines.Text(), " ")
		output.Encode(fetch(method, url))
	}
}
