package functions

import (
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/searchquery"
	"github.com/selvedge-db/selvedge/value"
)

// askSearch answers db.search by a call of db.query, so that routing and migrations treat both alike.
func askSearch(ask func(method string, arguments []byte) []byte, arguments []byte) []byte {
	query, err := searchAsQuery(arguments)
	if err != nil {
		return failureOf(err)
	}
	return ask("query", query)
}

// searchAsQuery converts the arguments of db.search into those of db.query.
func searchAsQuery(arguments []byte) ([]byte, error) {
	list, err := value.Parse(arguments, value.Limits{Bytes: len(arguments)})
	if err != nil {
		return nil, err
	}
	args := list.Items()
	if _, err := checkArguments("search", args); err != nil {
		return nil, err
	}
	options := searchquery.Options{Limit: searchquery.DefaultLimit, Filter: map[string]any{}}
	for _, o := range args[2].Members() {
		switch n, isInteger := o.Value.Int64(); {
		case o.Name == "limit" && isInteger && n >= 0:
			options.Limit = n
		case o.Name == "offset" && isInteger && n >= 0:
			options.Offset = n
		case o.Name == "boostBy" && o.Value.Kind() == value.KindString:
			options.BoostBy = o.Value.Str()
		case o.Name == "filter" && o.Value.Kind() == value.KindObject:
			for _, field := range o.Value.Members() {
				options.Filter[field.Name] = json.RawMessage(value.AppendJSON(nil, field.Value))
			}
		default:
			return nil, api.Fail(api.BadParameter, "db.search: the option %s: want limit or offset (integers from 0), filter (an object) or boostBy (a string)",
				errcode.Quote(o.Name))
		}
	}
	query, bind := searchquery.Build(args[0].Str(), args[1].Str(), options)
	return json.Marshal([]any{query, bind})
}
