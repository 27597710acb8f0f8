package redis

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/value"
)

// lastPage begins the cursor that the REST form gives with the last members of a scan, followed by the last name.
const lastPage = "cursor:"

// RESTArguments returns the commands of a request's body: one command as an array, or a pipeline as an array of them. Nested arrays
// among the arguments are flattened, and {"base64": text} stands for any bytes.
func RESTArguments(body value.Value) ([][]string, error) {
	errShape := errors.New(`the body must be an array with a command and its arguments, such as ["GET", "key"], or an array of such arrays`)
	if body.Kind() != value.KindArray || body.Len() == 0 {
		return nil, errShape
	}
	bodies := body.Items()
	if bodies[0].Kind() != value.KindArray {
		bodies = []value.Value{body}
	}
	commands := make([][]string, len(bodies))
	for i, command := range bodies {
		args, err := appendArguments(nil, command)
		if err != nil {
			return nil, err
		}
		if command.Kind() != value.KindArray || len(args) == 0 {
			return nil, errShape
		}
		commands[i] = fromReference(args)
	}
	return commands, nil
}

func appendArguments(args []string, v value.Value) ([]string, error) {
	switch v.Kind() {
	case value.KindString:
		return append(args, v.Str()), nil
	case value.KindNumber:
		return append(args, v.String()), nil
	case value.KindArray:
		for _, item := range v.Items() {
			var err error
			if args, err = appendArguments(args, item); err != nil {
				return nil, err
			}
		}
		return args, nil
	case value.KindObject:
		if encoded, _ := v.Get("base64"); v.Len() == 1 && encoded.Kind() == value.KindString {
			if bytes, err := base64.StdEncoding.DecodeString(encoded.Str()); err == nil {
				return append(args, string(bytes)), nil
			}
		}
	}
	return nil, fmt.Errorf(`argument %d must be a string, a number, {"base64": "..."} with valid Base64, or an array of them`, len(args))
}

// fromReference rewrites the arguments that the reference's clients send and Redis refuses.
func fromReference(args []string) []string {
	switch name := args[0]; {
	case is(name, "lpos"):
		for i := 3; i+1 < len(args); i += 2 {
			if is(args[i], "rank") && args[i+1] == "0" {
				args[i+1] = "1"
			}
		}
	case isScan(name):
		at := 2
		if is(name, "scan") {
			at = 1
		}
		if at < len(args) && strings.HasPrefix(args[at], lastPage) {
			args[at] = strconv.FormatUint(cursorEnd, 10)
		}
	}
	return args
}

func isScan(name string) bool {
	return is(name, "scan") || is(name, "hscan") || is(name, "sscan") || is(name, "zscan")
}

// RESTResult returns the result of the REST form for the reply to a command. The types are the reference's, which differ by command.
// Bytes that are not UTF-8 become {"base64": text}, an infinite score stays a string, and an error becomes {"error": text}.
func RESTResult(args []string, r Reply) value.Value {
	switch name := args[0]; {
	case r.Failed():
		return value.Object(value.Member{Name: "error", Value: value.String(strings.ToValidUTF8(r.Text, "?"))})
	case isScan(name) && len(r.Items) == 2:
		return restPage(name, r.Items[0].Text, r.Items[1].Items)
	case is(name, "hincrby"):
		return value.String(strconv.FormatInt(r.Int, 10))
	case is(name, "hincrbyfloat"):
		whole, decimals, _ := strings.Cut(r.Text, ".")
		return value.String(whole + "." + decimals + strings.Repeat("0", max(0, 6-len(decimals))))
	case is(name, "time") && len(r.Items) == 2:
		seconds, _ := parseInteger(r.Items[0].Text)
		microseconds, _ := parseInteger(r.Items[1].Text)
		return value.Array(value.Int(seconds), value.Int(microseconds))
	case is(name, "zadd"), is(name, "zpopmin"), is(name, "zpopmax"):
		return restValue(r, true)
	}
	return restValue(r, false)
}

func restValue(r Reply, scoresAsText bool) value.Value {
	switch r.Kind {
	case KindNull, KindNullArray:
		return value.Null()
	case KindInteger, KindBoolean:
		return value.Int(r.Int)
	case KindDouble:
		switch f, err := strconv.ParseFloat(r.Text, 64); {
		case err != nil || math.IsInf(f, 0) || math.IsNaN(f):
		case scoresAsText:
			return value.String(value.Float(f).String())
		default:
			return value.Float(f)
		}
	case KindKeyed:
		return restValue(r.Pairs(), scoresAsText)
	case KindArray, KindSet, KindMap, KindPairs, KindPush:
		items := make([]value.Value, len(r.Items))
		for i, item := range r.Items {
			items[i] = restValue(item, scoresAsText)
		}
		return value.OwnItems(items)
	}
	if !utf8.ValidString(r.Text) {
		return value.Object(value.Member{Name: "base64", Value: value.String(base64.StdEncoding.EncodeToString([]byte(r.Text)))})
	}
	return value.String(r.Text)
}

// restPage names the last member in the cursor of the last page, as the reference does. ZSCAN has each score before its member.
func restPage(command, cursor string, items []Reply) value.Value {
	var last string
	switch n := len(items); {
	case n == 0:
	case is(command, "zscan"):
		last = items[n-1].Text + "-" + items[n-2].Text
		items = slices.Clone(items)
		for i := 0; i < n; i += 2 {
			items[i], items[i+1] = Reply{Kind: KindDouble, Text: items[i+1].Text}, items[i]
		}
	case is(command, "hscan"):
		last = items[n-2].Text
	default:
		last = items[n-1].Text
	}
	if cursor == "0" && len(items) > 0 {
		cursor = lastPage + strings.ToValidUTF8(last, "?")
	}
	return value.Array(value.String(cursor), restValue(Array(items...), false))
}
