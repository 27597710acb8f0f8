package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestFunctionCallKeepsLargeIntegers(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"id":9007199254740993,"a":1}`)
	}))
	defer s.Close()
	const indented = "{\n  \"a\": 1,\n  \"id\": 9007199254740993\n}\n"
	for form, want := range map[string]string{outputTable: indented, outputJSON: indented, outputYAML: "a: 1\nid: 9007199254740993\n"} {
		runWith(t, "", []string{"SELVEDGE_URL=" + s.URL}, "fn", "call", "f", "--output", form).wantOut(t, want)
	}
}

func TestEmptyTryDoesNotDeploy(t *testing.T) {
	t.Parallel()
	for kind, file := range map[string]string{"fn": write(t, "f.js", "export default () => 1"), "pipeline": write(t, "p.sql", "")} {
		if r := newFakeLocation(t).command(t, kind, "deploy", file, "--try", ""); r.code != exitUsage {
			t.Errorf("%s: %+v", kind, r)
		}
	}
}
