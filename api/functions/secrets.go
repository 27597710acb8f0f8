package functions

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// Secret is a credential, such as the key of a payment service, that user-defined functions may read. No API operation returns its Value.
type Secret = function.Secret

const (
	maxSecretBytes = 16 << 10
	maxSecrets     = 100 // the most secrets that one function may read
)

// SetSecret stores a secret of the fabric. Functions read it from their next call on.
func (f Verbs) SetSecret(ctx context.Context, c *api.Call, name, text string) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	if err := api.CheckName("secret", name, false); err != nil {
		return err
	}
	if len(text) < function.MinSecretBytes || len(text) > maxSecretBytes || !utf8.ValidString(text) {
		return api.Fail(api.BadParameter, "the value of a secret must be a string of %d to %d bytes, not %d", function.MinSecretBytes, maxSecretBytes, len(text))
	}
	seen, err := function.SetSecret(ctx, c.Fabric, &Secret{Name: name, Value: text, Changed: f.service.Now(), User: c.Identity.User})
	if err != nil {
		return function.SecretError(err, name)
	}
	c.Observe(seen) // the caller's session token now covers this commit
	return nil
}

// Secrets lists the secrets of the fabric by name, without their values.
func (f Verbs) Secrets(c *api.Call) ([]Secret, error) {
	if err := c.RequireAdmin(); err != nil {
		return nil, err
	}
	list, err := function.Secrets(c.Fabric)
	if err != nil {
		return nil, api.AsError(err)
	}
	c.Observe(c.Fabric.Seen())
	return list, nil
}

// DropSecret removes a secret. Functions that read it fail from then on.
func (f Verbs) DropSecret(ctx context.Context, c *api.Call, name string) error {
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	seen, err := function.DropSecret(ctx, c.Fabric, name)
	if err != nil {
		return function.SecretError(err, name)
	}
	c.Observe(seen)
	return nil
}

// CheckSecrets refuses secrets that do not exist.
func CheckSecrets(ctx context.Context, c *api.Call, names []string) error {
	if len(names) > maxSecrets {
		return api.Fail(api.BadParameter, "secrets has %d names, at most %d are possible", len(names), maxSecrets)
	}
	for _, name := range names {
		if _, err := function.ReadSecret(ctx, c.Fabric, name); err != nil {
			return function.SecretError(err, name)
		}
	}
	return nil
}

// serveSecrets serves two calls from sandboxed code: secrets.get(name), and secrets.sign(name, text), which returns an HMAC of the text.
func (h *functionHost) serveSecrets(args []value.Value) ([]byte, error) {
	name := args[0].Str()
	if !slices.Contains(h.function.Secrets, name) {
		return nil, api.Fail(api.Forbidden, "the function may not read the secret %s: deploy it with that name in `secrets`", errcode.Quote(name))
	}
	text, err := h.secrets().Get(h.ctx, name)
	if err != nil {
		return nil, function.SecretError(err, name)
	}
	if len(args) > 1 {
		sum := hmac.New(sha256.New, []byte(text))
		_, _ = sum.Write([]byte(args[1].Str())) // it never fails
		text = hex.EncodeToString(sum.Sum(nil))
	}
	return value.AppendJSON(nil, value.String(text)), nil
}

// secrets returns the secrets of this function call. If the call runs several transactions, they share one snapshot.
func (h *functionHost) secrets() *function.SecretSnapshot {
	if h.secretSnapshot == nil {
		h.secretSnapshot = h.function.SecretSnapshot(h.call.Fabric)
	}
	return h.secretSnapshot
}

func (h *functionHost) redactor() (*function.Redactor, error) { return h.secrets().Redactor(h.ctx) }

// redactResult masks secrets in the log of a call, and returns its error with secrets masked.
func redactResult(redactor *function.Redactor, r *quickjs.Result, err error) error {
	if redactor == nil {
		return err
	}
	r.Logs = slices.Clone(r.Logs)
	for i := range r.Logs {
		r.Logs[i].Text = redactor.MaskText(r.Logs[i].Text)
	}
	if thrown := (*quickjs.Error)(nil); errors.As(err, &thrown) {
		redacted := *thrown
		redacted.Message, redacted.Stack = redactor.MaskText(thrown.Message), redactor.MaskText(thrown.Stack)
		if r := thrown.Reply; r != nil {
			redacted.Reply = &quickjs.Reply{Status: r.Status, Code: redactor.MaskText(r.Code), Data: redactor.MaskText(r.Data)}
		}
		return &redacted
	}
	return err
}
