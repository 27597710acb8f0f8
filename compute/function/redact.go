package function

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// A function (user code that runs in the database) can read secrets such as API tokens, and may put them in a log line or an outgoing HTTP
// request. In logs they are masked. A queued request is stored until it is sent, so its secrets are replaced by references to their names,
// which the sender resolves.

// MinSecretBytes is the minimum length at which a secret can be recognized in logs and requests.
const MinSecretBytes = 4

// SecretError translates an error about a secret into an error of package errcode.
func SecretError(err error, name string) error {
	switch {
	case errors.Is(err, ErrNoSecret):
		return errcode.Fail(errcode.SecretNotFound, "%s", errcode.Quote(name))
	case errors.Is(err, ErrTooManySecrets):
		return errcode.Fail(errcode.BadParameter, "%v", err)
	}
	return errcode.From(err)
}

// Redactor hides the secrets of a function in text that others can read. A nil Redactor hides nothing.
type Redactor struct {
	mask       *strings.Replacer // replaces secrets by ***
	references *strings.Replacer // replaces secrets by references, which ResolveSecrets reads
}

// referenceMark is a Unicode noncharacter that starts a reference to a secret in a stored request. The number of an encoding, the name and a
// semicolon follow. Two marks stand for the character itself.
const referenceMark = "\uFDD0"

// base64Encoding replaces the encoding number when a base64 word contains secrets. The word's content follows, with its secrets replaced by references,
// and encoded in base64 again. The whole word is replaced, because the base64 form of a secret depends on the bytes before it.
const base64Encoding = "b"

// encodings are the ways in which a secret is written: as it is, in a JSON string, and in the parts of a URL.
// Stored references contain the index as one digit. If several encodings give the same text, the first one is used.
var encodings = []func(string) string{
	func(text string) string { return text },
	func(text string) string {
		quoted := value.AppendJSON(nil, value.String(text))
		return string(quoted[1 : len(quoted)-1])
	},
	percentEncoder(componentSet, "%20"),       // encodeURIComponent
	percentEncoder(componentSet+"!'()~", "+"), // URLSearchParams
	percentEncoder(userinfoSet, "%20"),        // URL.username and URL.password
	percentEncoder(pathSet, "%20"),            // URL.pathname
	percentEncoder(querySet+"'", "%20"),       // URL.search of http and https
	percentEncoder(componentSet+"'", "%20"),   // encodeURIComponent, and then URL.search
	percentEncoder("\"%<>[\\]^`{|}", "%20"),   // encodeURI
	percentEncoder("\"<>`", "%20"),            // URL.hash
}

// The percent-encode sets of the URL Standard, without the bytes that percentEncoder always escapes.
const (
	querySet     = `"#<>`
	pathSet      = querySet + "?^`{}"
	userinfoSet  = pathSet + `/:;=@[\]|`
	componentSet = userinfoSet + "$%&+,"
)

// percentEncoder returns an encoding that escapes control characters, non-ASCII bytes and the bytes in set, and writes each space as given.
func percentEncoder(set, space string) func(string) string {
	const hex = "0123456789ABCDEF"
	return func(text string) string {
		out := make([]byte, 0, len(text))
		for _, c := range []byte(text) {
			switch {
			case c == ' ':
				out = append(out, space...)
			case c < ' ' || c > '~' || strings.IndexByte(set, c) >= 0:
				out = append(out, '%', hex[c>>4], hex[c&15])
			default:
				out = append(out, c)
			}
		}
		return string(out)
	}
}

// Redactor returns the redactor for the values of the function's secrets, or nil if it has none.
func (s *SecretSnapshot) Redactor(ctx context.Context) (*Redactor, error) {
	if len(s.names) == 0 || s.redactor != nil {
		return s.redactor, nil
	}
	type occurrence struct {
		text, name string
		encoding   int
	}
	var all []occurrence
	for _, name := range s.names {
		text, err := s.Get(ctx, name)
		if errors.Is(err, ErrNoSecret) {
			continue
		}
		if err != nil {
			return nil, errcode.From(err)
		}
		for i, encode := range encodings {
			if encoded := encode(text); i == 0 || encoded != text {
				all = append(all, occurrence{encoded, name, i})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b occurrence) int { return cmp.Compare(len(b.text), len(a.text)) }) // longest first, because one secret may contain another
	masks, references := []string(nil), []string{referenceMark, referenceMark + referenceMark}
	for _, o := range all {
		masks = append(masks, o.text, "***")
		references = append(references, o.text, referenceMark+string(rune('0'+o.encoding))+o.name+";")
	}
	s.redactor = &Redactor{strings.NewReplacer(masks...), strings.NewReplacer(references...)}
	return s.redactor, nil
}

// MaskText masks the secrets in a text.
func (r *Redactor) MaskText(text string) string {
	if r == nil {
		return text
	}
	return r.replace(text, r.mask, func(string) string { return "***" })
}

// RedactRequest replaces the secrets in a request by references, so that it can be stored.
func (r *Redactor) RedactRequest(request value.Value) value.Value {
	return mapStrings(request, func(text string) string {
		if r == nil {
			return strings.ReplaceAll(text, referenceMark, referenceMark+referenceMark)
		}
		return r.replace(text, r.references, func(content string) string {
			return referenceMark + base64Encoding + base64.StdEncoding.EncodeToString([]byte(r.references.Replace(content))) + ";"
		})
	})
}

// replace applies replacer to a text. A base64 word that contains a secret is instead replaced by the result of replaceBase64
// for its decoded content.
func (r *Redactor) replace(text string, replacer *strings.Replacer, replaceBase64 func(content string) string) string {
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
		if word := text[start:end]; len(word) > MinSecretBytes && len(word)%4 == 0 {
			if data, err := base64.StdEncoding.Strict().DecodeString(word); err == nil && r.mask.Replace(string(data)) != string(data) {
				b.WriteString(replacer.Replace(text[done:start]) + replaceBase64(string(data)))
				done = end
			}
		}
		start = max(start, end-1)
	}
	return b.String() + replacer.Replace(text[done:])
}

func isBase64(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '+' || c == '/'
}

// ResolveSecrets replaces the references in a stored request by the values of the secrets.
func (s *SecretSnapshot) ResolveSecrets(ctx context.Context, request value.Value) (value.Value, error) {
	var firstErr error
	out := mapStrings(request, func(text string) string {
		text, err := s.resolveText(ctx, text)
		firstErr = cmp.Or(firstErr, err)
		return text
	})
	return out, firstErr
}

func (s *SecretSnapshot) resolveText(ctx context.Context, text string) (string, error) {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, referenceMark)
		b.WriteString(before)
		if !found {
			return b.String(), nil
		}
		if after, doubled := strings.CutPrefix(rest, referenceMark); doubled {
			b.WriteString(referenceMark)
			text = after
			continue
		}
		reference, after, _ := strings.Cut(rest, ";")
		secret, err := s.resolveReference(ctx, reference)
		if err != nil {
			return "", err
		}
		b.WriteString(secret)
		text = after
	}
}

// resolveReference returns the secret of a reference, in the encoding that the reference names.
func (s *SecretSnapshot) resolveReference(ctx context.Context, reference string) (string, error) {
	if word, ok := strings.CutPrefix(reference, base64Encoding); ok {
		if data, err := base64.StdEncoding.DecodeString(word); err == nil {
			content, err := s.resolveText(ctx, string(data))
			return base64.StdEncoding.EncodeToString([]byte(content)), err
		}
	}
	if reference == "" || int(reference[0]-'0') >= len(encodings) {
		return "", errcode.Fail(errcode.BadParameter, "the request has a malformed reference to a secret")
	}
	name := reference[1:]
	if !slices.Contains(s.names, name) {
		return "", errcode.Fail(errcode.Forbidden, "the function may not read the secret %s any more", errcode.Quote(name))
	}
	secret, err := s.Get(ctx, name)
	if err != nil {
		return "", SecretError(err, name)
	}
	return encodings[reference[0]-'0'](secret), nil
}

// mapStrings applies change to a string, or to the strings in nested objects.
func mapStrings(v value.Value, change func(string) string) value.Value {
	switch v.Kind() {
	case value.KindString:
		return value.String(change(v.Str()))
	case value.KindObject:
		members := slices.Clone(v.Members())
		for i := range members {
			members[i].Value = mapStrings(members[i].Value, change)
		}
		return value.Object(members...)
	}
	return v
}
