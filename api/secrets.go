package api

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Secret is a value that functions may read. No verb gives Value.
type Secret = function.Secret

// A value has a length at which it can be recognized in logs and requests, to be hidden there.
const (
	secretLeast = 4
	secretMost  = 16 << 10
	mostSecrets = 100 // that a function may read
)

// SetSecret gives a secret of the fabric a value. Functions read it from their next call on.
func (f Functions) SetSecret(ctx context.Context, c *Call, name, text string) error {
	if err := administers(c); err != nil {
		return err
	}
	if err := checkName("secret", name, false); err != nil {
		return err
	}
	if len(text) < secretLeast || len(text) > secretMost || !utf8.ValidString(text) {
		return Fail(BadParameter, "the value of a secret is a text of %d to %d bytes, not %d", secretLeast, secretMost, len(text))
	}
	seen, err := function.SetSecret(ctx, c.Fabric, &Secret{Name: name, Value: text, Changed: f.service.Now(), User: c.Identity.User})
	if err != nil {
		return secretError(err, name)
	}
	c.saw(seen)
	return nil
}

// Secrets lists the secrets of the fabric by name, without their values.
func (f Functions) Secrets(c *Call) ([]Secret, error) {
	if err := administers(c); err != nil {
		return nil, err
	}
	list, err := function.Secrets(c.Fabric)
	if err != nil {
		return nil, AsError(err)
	}
	c.saw(c.Fabric.Seen())
	return list, nil
}

// DropSecret removes a secret. Functions that read it fail from then on.
func (f Functions) DropSecret(ctx context.Context, c *Call, name string) error {
	if err := administers(c); err != nil {
		return err
	}
	seen, err := function.DropSecret(ctx, c.Fabric, name)
	if err != nil {
		return secretError(err, name)
	}
	c.saw(seen)
	return nil
}

func secretError(err error, name string) error {
	switch {
	case errors.Is(err, function.ErrNoSecret):
		return Fail(SecretNotFound, "%s", quote(name))
	case errors.Is(err, function.ErrSecretsFull):
		return Fail(BadParameter, "%v", err)
	}
	return AsError(err)
}

// checkSecrets refuses secrets that are not there.
func checkSecrets(ctx context.Context, c *Call, d *DeployRequest) error {
	if len(d.Secrets) > mostSecrets {
		return Fail(BadParameter, "secrets has %d names, at most %d are possible", len(d.Secrets), mostSecrets)
	}
	for _, name := range d.Secrets {
		if _, err := function.ReadSecret(ctx, c.Fabric, name); err != nil {
			return secretError(err, name)
		}
	}
	return nil
}

// secret answers the methods of secrets: with a text it signs that.
func (h *functionHost) secret(given []value.Value) ([]byte, error) {
	name := given[0].Str()
	if !slices.Contains(h.function.Secrets, name) {
		return nil, Fail(Forbidden, "the function may not read the secret %s: deploy it with that in `secrets`", quote(name))
	}
	text, err := function.ReadSecret(h.ctx, h.call.Fabric, name)
	if err != nil {
		return nil, secretError(err, name)
	}
	if len(given) > 1 {
		sum := hmac.New(sha256.New, []byte(text))
		_, _ = sum.Write([]byte(given[1].Str())) // it never fails
		text = hex.EncodeToString(sum.Sum(nil))
	}
	return value.AppendJSON(nil, value.String(text)), nil
}

// veil hides the secrets of a function in what others can read. It is nil for a function without secrets, and then hides nothing.
type veil struct {
	mask  *strings.Replacer // by ***, for logs
	refer *strings.Replacer // by references, which reveal replaces by the values of later
}

// reference begins what stands in a request for a secret: the number of a form, the name and a semicolon follow. A second one follows for the
// character itself, which no text of Unicode has.
const reference = "\uFDD0"

// unreferred is veil.refer without secrets.
var unreferred = strings.NewReplacer(reference, reference+reference)

// forms are how secrets are written: as they are, within a text of JSON, and in a URL.
var forms = []func(string) string{
	func(text string) string { return text },
	func(text string) string {
		quoted := value.AppendJSON(nil, value.String(text))
		return string(quoted[1 : len(quoted)-1])
	},
	func(text string) string { return componentEscapes.Replace(url.QueryEscape(text)) },
}

// encodedForm stands in a reference in place of the number of a form, for a word in base64 whose content has secrets. The content follows, with references in
// their place and in base64 again. The whole word is replaced, because the digits of a secret depend on what stands before it.
const encodedForm = "b"

// componentEscapes makes what encodeURIComponent gives of what QueryEscape does.
var componentEscapes = strings.NewReplacer("+", "%20", "%21", "!", "%27", "'", "%28", "(", "%29", ")", "%2A", "*")

// veilOf reads the secrets of a function. Those that are gone need not be hidden.
func veilOf(ctx context.Context, in *fabric.Fabric, fn *Deployment) (*veil, error) {
	if len(fn.Secrets) == 0 {
		return nil, nil
	}
	type hidden struct{ text, reference string }
	var all []hidden
	for _, name := range fn.Secrets {
		text, err := function.ReadSecret(ctx, in, name)
		if errors.Is(err, function.ErrNoSecret) {
			continue
		}
		if err != nil {
			return nil, AsError(err)
		}
		for i, form := range forms {
			all = append(all, hidden{form(text), reference + string(rune('0'+i)) + name + ";"})
		}
	}
	slices.SortStableFunc(all, func(a, b hidden) int { return cmp.Compare(len(b.text), len(a.text)) }) // one may be a part of another
	masks, references := []string(nil), []string{reference, reference + reference}
	for _, one := range all {
		masks, references = append(masks, one.text, "***"), append(references, one.text, one.reference)
	}
	return &veil{strings.NewReplacer(masks...), strings.NewReplacer(references...)}, nil
}

// veil is that of the function.
func (h *functionHost) veil() (_ *veil, err error) {
	if h.hides == nil {
		h.hides, err = veilOf(h.ctx, h.call.Fabric, h.function)
	}
	return h.hides, err
}

// text hides secrets in a text.
func (v *veil) text(text string) string {
	if v == nil {
		return text
	}
	return v.replace(text, v.mask, func(string) string { return "***" })
}

// replace replaces the secrets in a text, and the words in base64 whose content has one by what encoded makes of that content.
func (v *veil) replace(text string, plain *strings.Replacer, encoded func(content string) string) string {
	var b strings.Builder
	done := 0
	for start := 0; start < len(text); start++ {
		end := start
		for end < len(text) && isBase64(text[end]) {
			end++
		}
		for (end-start)%4 != 0 && end < len(text) && text[end] == '=' {
			end++
		}
		if word := text[start:end]; len(word) > secretLeast && len(word)%4 == 0 {
			if data, err := base64.StdEncoding.Strict().DecodeString(word); err == nil && v.mask.Replace(string(data)) != string(data) {
				b.WriteString(plain.Replace(text[done:start]) + encoded(string(data)))
				done = end
			}
		}
		start = max(start, end-1)
	}
	return b.String() + plain.Replace(text[done:])
}

func isBase64(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '+' || c == '/'
}

// result hides secrets in the log and the error of a call.
func (v *veil) result(r *quickjs.Result, err error) error {
	if v == nil {
		return err
	}
	r.Logs = slices.Clone(r.Logs)
	for i := range r.Logs {
		r.Logs[i].Text = v.text(r.Logs[i].Text)
	}
	if thrown := (*quickjs.Error)(nil); errors.As(err, &thrown) {
		hidden := *thrown
		hidden.Message, hidden.Stack = v.text(thrown.Message), v.text(thrown.Stack)
		return &hidden
	}
	return err
}

// request puts references in the place of secrets.
func (v *veil) request(r value.Value) value.Value {
	if v == nil {
		return eachText(r, unreferred.Replace)
	}
	return eachText(r, func(text string) string {
		return v.replace(text, v.refer, func(content string) string {
			return reference + encodedForm + base64.StdEncoding.EncodeToString([]byte(v.refer.Replace(content))) + ";"
		})
	})
}

// reveal gives a request the secrets that it refers to, as they are by now.
func reveal(ctx context.Context, in *fabric.Fabric, fn *Deployment, r value.Value) (value.Value, error) {
	var failed error
	out := eachText(r, func(text string) string {
		text, err := revealText(ctx, in, fn, text)
		failed = cmp.Or(failed, err)
		return text
	})
	return out, failed
}

func revealText(ctx context.Context, in *fabric.Fabric, fn *Deployment, text string) (string, error) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, reference)
		b.WriteString(before)
		if !found {
			return b.String(), nil
		}
		if after, itself := strings.CutPrefix(rest, reference); itself {
			b.WriteString(reference)
			text = after
			continue
		}
		name, after, _ := strings.Cut(rest, ";")
		secret, err := referred(ctx, in, fn, name)
		if err != nil {
			return "", err
		}
		b.WriteString(secret)
		text = after
	}
}

// referred gives the secret of a reference in its form.
func referred(ctx context.Context, in *fabric.Fabric, fn *Deployment, text string) (string, error) {
	if word, is := strings.CutPrefix(text, encodedForm); is {
		if data, err := base64.StdEncoding.DecodeString(word); err == nil {
			content, err := revealText(ctx, in, fn, string(data))
			return base64.StdEncoding.EncodeToString([]byte(content)), err
		}
	}
	if text == "" || int(text[0]-'0') >= len(forms) {
		return "", Fail(BadParameter, "the request has a reference to no secret")
	}
	name := text[1:]
	if !slices.Contains(fn.Secrets, name) {
		return "", Fail(Forbidden, "the function may not read the secret %s any more", quote(name))
	}
	secret, err := function.ReadSecret(ctx, in, name)
	if err != nil {
		return "", secretError(err, name)
	}
	return forms[text[0]-'0'](secret), nil
}

// eachText changes the texts of a value.
func eachText(v value.Value, change func(string) string) value.Value {
	switch v.Kind() {
	case value.KindString:
		return value.String(change(v.Str()))
	case value.KindObject:
		members := slices.Clone(v.Members())
		for i := range members {
			members[i].Value = eachText(members[i].Value, change)
		}
		return value.Object(members...)
	}
	return v
}
