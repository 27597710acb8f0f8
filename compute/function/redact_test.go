package function_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

// snapshotWithSecret returns a snapshot with the secret "key", in a fabric at the given feature level.
func snapshotWithSecret(t *testing.T, level uint32, secret string) *function.SecretSnapshot {
	t.Helper()
	fab, err := fabric.Open(fabric.Config{Name: "shop", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1},
		Feature: func() uint32 { return level }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = fab.Close() })
	if err := fab.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "demo/shop", Name: "fra"}); err != nil {
		t.Fatal(err)
	}
	if _, err := function.SetSecret(t.Context(), fab, &function.Secret{Name: "key", Value: secret}); err != nil {
		t.Fatal(err)
	}
	return (&function.Function{Secrets: []string{"key"}}).SecretSnapshot(fab)
}

// TestRedactedEncodings also pins the numbers of the encodings, which stored requests contain.
func TestRedactedEncodings(t *testing.T) {
	t.Parallel()
	const secret = "a é\"!'()~*+/[{`"
	for _, level := range []uint32{0, feature.Current} {
		secrets := snapshotWithSecret(t, level, secret)
		redactor, err := secrets.Redactor(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for number, text := range map[string]string{
			"0": secret,
			"1": "a é\\\"!'()~*+/[{`",
			"2": "a%20%C3%A9%22!'()~*%2B%2F%5B%7B%60",
			"3": "a+%C3%A9%22%21%27%28%29%7E*%2B%2F%5B%7B%60",
			"4": "a%20%C3%A9%22!'()~*+%2F%5B%7B%60",
			"5": "a%20%C3%A9%22!'()~*+/[%7B%60",
			"6": "a%20%C3%A9%22!%27()~*+/[{`",
			"7": "a%20%C3%A9%22!%27()~*%2B%2F%5B%7B%60",
			"8": "a%20%C3%A9%22!'()~*+/%5B%7B%60",
			"9": "a%20%C3%A9%22!'()~*+/[{%60",
		} {
			if got := redactor.MaskText(text); got != "***" {
				t.Errorf("level %d: a log has %q", level, got)
			}
			want := "\uFDD0" + number + "key;"
			stored := redactor.RedactRequest(value.String(text))
			if sent, err := secrets.ResolveSecrets(t.Context(), stored); err != nil || stored.Str() != want || sent.Str() != text {
				t.Errorf("level %d: %q is stored as %q, want %q; sent as %q, %v", level, text, stored.Str(), want, sent.Str(), err)
			}
		}
	}
}
