package apptest

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestFunctionCommands deploys functions from the command line: webhooks, and a file whenever it is saved.
func TestFunctionCommands(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	folder, port := t.TempDir(), testport.Take(t, 1)
	dev(t, folder, port, "--locations", "fra", "--api-key", apiKey, "--data", "planet")
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	t.Run("webhook", func(t *testing.T) { testWebhooks(t, folder, environment) })
	t.Run("dev", func(t *testing.T) {
		c, file := at(t, port), filepath.Join(folder, "version.js")
		for version := 1; version <= 2; version++ {
			must(t, os.WriteFile(file, fmt.Appendf(nil, "export default () => %d", version), 0o600))
			if version == 1 {
				start(t, folder, environment, "fn", "dev", file)
			}
			until(t, "the saved code answers", func() string {
				var got int
				if err := c.CallFunction(t.Context(), "version", 0, &got); err != nil || got != version {
					return fmt.Sprint(got, err)
				}
				return ""
			})
		}
	})
}

func testWebhooks(t *testing.T, folder string, environment []string) {
	const secret = "hunter2hunter2"
	got := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		sum := hmac.New(sha256.New, []byte(secret))
		sum.Write(body)
		standard := hmac.New(sha256.New, []byte(secret))
		fmt.Fprintf(standard, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
		var content struct{ Type, Key string }
		_ = json.Unmarshal(body, &content) // the comparison fails then
		got <- fmt.Sprint(r.Method, " ", r.URL.Path, " ", content, " ", r.Header.Get("Selvedge-Signature") == hex.EncodeToString(sum.Sum(nil)),
			" ", r.Header.Get("webhook-signature") == "v1,"+base64.StdEncoding.EncodeToString(standard.Sum(nil)))
	}))
	defer server.Close()
	run := func(want int, line string) {
		t.Helper()
		if code, output := command(t, folder, environment, strings.Fields(line)...); code != want {
			t.Fatalf("%s ends with %d: %s", line, code, output)
		}
	}
	run(0, "collection create orders")
	run(0, "stream create refunds")
	set := exec.Command(built, "fn", "secret", "set", "key")
	set.Env, set.Stdin = append(os.Environ(), environment...), strings.NewReader(secret)
	must(t, set.Run())
	for _, wrong := range []string{"", "--stream refunds --collection orders", "--stream refunds --on insert", "--collection orders --on arrival"} {
		run(2, "fn webhook wrong "+server.URL+" "+wrong)
	}
	run(2, "fn webhook wrong shop --stream refunds")
	run(0, "fn webhook removed "+server.URL+"/removed --collection orders --on remove --secret key")
	run(0, "fn webhook refunded "+server.URL+"/refunded --stream refunds")
	for _, step := range []struct{ lines, want string }{
		{"put orders/a {}; delete orders/a", "POST /removed {remove a} true true"},
		{`stream publish refunds {"key":"b"}`, "POST /refunded { b} false false"},
	} {
		for line := range strings.SplitSeq(step.lines, ";") {
			run(0, line)
		}
		until(t, "the webhook is called", func() string {
			if len(got) == 0 {
				return "no request"
			}
			return ""
		})
		if request := <-got; request != step.want {
			t.Errorf("it sends %s, want %s", request, step.want)
		}
	}
}

// TestWebhookWaitsForAllLocations writes at a distant location as soon as the command has ended. With a cut link the command warns instead.
func TestWebhookWaitsForAllLocations(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	folder, port := t.TempDir(), testport.Take(t, 2)
	dev(t, folder, port, "--locations", "fra,syd", "--api-key", apiKey, "--data", "planet")
	environment := []string{"SELVEDGE_URL=" + url(port), "SELVEDGE_API_KEY=" + apiKey}
	var called atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { called.Store(true) }))
	defer server.Close()
	run := func(line, want string) {
		t.Helper()
		if code, output := command(t, folder, environment, strings.Fields(line)...); code != 0 || !strings.Contains(output, want) {
			t.Fatalf("%s ends with %d: %s; want %q", line, code, output, want)
		}
	}
	run("collection create orders", "")
	run("collection create refunds", "")
	run("status --wait", "")
	run("link set fra syd --delay 1s", "")
	run("fn webhook hook "+server.URL+" --collection orders --timeout 5m", "is deployed")
	run("put orders/a {} --url "+url(port+1), "")
	until(t, "the webhook is called", func() string {
		if !called.Load() {
			return "no request"
		}
		return ""
	})
	run("link cut fra syd", "")
	run("fn webhook other "+server.URL+" --collection refunds --timeout 1s", "may not publish the changes of refunds yet")
	run("fn webhook hook "+server.URL+"/new --collection orders --timeout 1s", "replaces the code of the function hook")
}
