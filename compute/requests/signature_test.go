package requests_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/value"
)

func TestBodySignatureUsesTheCurrentSecret(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"selvedge-signature": "005ebe55a1176f3ec190821601b4ff89ff3f585a74f7a7255c0ad731f53c6848", "Other": ""} {
		r := requests.Request{Body: []byte("{}"), Headers: []value.Member{{Name: name, Value: value.String("stale")}}}
		r.AddSignature("rotated", "key", 0)
		if got, _ := r.Header("Selvedge-Signature"); got != want {
			t.Errorf("with the header %s the signature is %q, want %q", name, got, want)
		}
	}
}
