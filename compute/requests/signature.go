package requests

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// The headers of Standard Webhooks 1.0.0.
const (
	idHeader        = "webhook-id"
	timestampHeader = "webhook-timestamp"
	signatureHeader = "webhook-signature"
)

// bodySignatureHeader has the HMAC-SHA-256 of the body in hexadecimal digits.
const bodySignatureHeader = "Selvedge-Signature"

// AddSignature adds the headers of Standard Webhooks. The id is a hash of the idempotency key, because it must stay the same across attempts
// and must not contain a dot. If the request has Selvedge-Signature, that is computed again, because the secret may have changed.
func (r *Request) AddSignature(secret, key string, nowMs int64) {
	sum := sha256.Sum256([]byte(key))
	id, timestamp := "msg_"+hex.EncodeToString(sum[:16]), strconv.FormatInt(nowMs/1000, 10)
	r.Headers = append(slices.Clip(r.Headers), value.Member{Name: idHeader, Value: value.String(id)}, value.Member{Name: timestampHeader, Value: value.String(timestamp)},
		value.Member{Name: signatureHeader, Value: value.String(Signature(secret, id, timestamp, r.Body))})
	for i, h := range r.Headers {
		if strings.EqualFold(h.Name, bodySignatureHeader) {
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write(r.Body)
			r.Headers[i].Value = value.String(hex.EncodeToString(mac.Sum(nil)))
		}
	}
}

// Signature returns the symmetric signature of Standard Webhooks. A secret that consists of whsec_ and base64 stands for the decoded bytes, and
// any other secret is the key itself.
func Signature(secret, id, timestamp string, body []byte) string {
	key := []byte(secret)
	if text, prefixed := strings.CutPrefix(secret, "whsec_"); prefixed {
		if decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(text, "=")); err == nil && len(decoded) > 0 {
			key = decoded
		}
	}
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + timestamp + "."))
	mac.Write(body)
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
}
