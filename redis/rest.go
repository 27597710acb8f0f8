package redis

import (
	"errors"
	"strconv"

	"github.com/selvedge-db/selvedge/value"
)

// RESTArguments returns the commands of a request's body: one command as an array, or a pipeline as an array of them.
func RESTArguments(body value.Value) ([][]string, error) {
	if body.Kind() != value.KindArray || body.Len() == 0 {
		return nil, errors.New(`the body must be an array with a command and its arguments, such as ["GET", "key"]`)
	}
	args, err := appendArguments(nil, body)
	return [][]string{args}, err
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
	}
	return nil, errors.New("argument " + strconv.Itoa(len(args)) + " must be a string, a number or an array of them")
}

// RESTResult returns the result of the REST form for the reply to a command.
func RESTResult(args []string, r Reply) value.Value {
	switch r.Kind {
	case KindNull, KindNullArray:
		return value.Null()
	case KindInteger, KindBoolean:
		return value.Int(r.Int)
	case KindArray, KindSet, KindMap, KindPairs, KindPush:
		items := make([]value.Value, len(r.Items))
		for i, item := range r.Items {
			items[i] = RESTResult(args, item)
		}
		return value.OwnItems(items)
	}
	return value.String(r.Text)
}
