package s3

import (
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Address{"s3://bucket": {"bucket", ""}, "s3://bucket/a/b/": {"bucket", "a/b/"},
		"bucket/a": {}, "s3://": {}, "s3://bucket/../a": {}, "s3://bucket//a": {}, "s3://localhost:9000/a": {}} {
		if got, err := Parse(text); got != want || (err != nil) != (want == Address{}) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestSourcesOfCredentials(t *testing.T) {
	t.Parallel()
	signatures := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		signatures <- r.Header.Get("Authorization")
		w.WriteHeader(http.StatusNotFound)
	}))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[shop]\naws_access_key_id = file\naws_secret_access_key = s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	all := []string{"AWS_ENDPOINT_URL=" + server.URL, "AWS_REGION=here", "AWS_SHARED_CREDENTIALS_FILE=" + file, "AWS_PROFILE=shop", "AWS_ACCESS_KEY_ID=variable", "AWS_SECRET_ACCESS_KEY=s"}
	for want, c := range map[string]Config{"setting": {AccessKey: "setting", SecretKey: "s", Environment: all}, "variable": {Environment: all}, "file": {Environment: all[:4]}} {
		b, err := Open("s3://bucket", c, env.Real().Net)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := b.Get(t.Context(), "a"); !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if got := <-signatures; !strings.Contains(got, "Credential="+want+"/") {
			t.Errorf("%s: signed with %s", want, got)
		}
		b.Close()
	}
	for want, c := range map[string]Config{"credentials": {Environment: all[:2]}, "profile": {Environment: all[:3]}, "invalid": {Endpoint: server.URL + "/bucket", Environment: all}} {
		if _, err := Open("s3://bucket", c, env.Real().Net); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}
