package dispatchtest_test

import (
	"bufio"
	"context"
	"net"
	"strings"

	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/gateway/listen"
	"github.com/selvedge-db/selvedge/value"
)

// This file is a whole gateway. It shows that a protocol only has to decode commands and encode results.
//
//	> !login {"key": "...", "tenant": "...", "fabric": "shop", "session": "..."}
//	< {"result": null, "session": "..."}
//	> !getDocument {"collection": "people", "argument": "eu:ana", "region": "...", "idempotency": "...", "deadline": "5s"}
//	< {"error": {"errorCode": "document-not-found", ...}, "session": "..."}

func lineProtocol(d *dispatch.Dispatcher) listen.Protocol {
	return listen.Protocol{
		Name:   "line",
		Detect: func(first byte) bool { return first == '!' },
		ServeConn: func(ctx context.Context, conn net.Conn) {
			client, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
			c := &lineConn{ctx: ctx, session: d.NewSession(client)}
			defer c.session.Close()
			for lines := bufio.NewScanner(conn); lines.Scan(); {
				if _, err := conn.Write(c.answer(lines.Text())); err != nil {
					return
				}
			}
		},
	}
}

type lineConn struct {
	ctx     context.Context
	session *dispatch.Session
	cursor  string
}

func (c *lineConn) answer(line string) []byte {
	result, err := c.execute(line)
	reply := value.Object().With("result", result)
	if err != nil {
		reply = value.Object().With("error", encodeError(errcode.From(err)))
	}
	text := value.AppendJSON(nil, reply.With("session", value.String(c.session.Session)))
	c.session.Sent(len(text))
	return append(text, '\n')
}

func (c *lineConn) execute(line string) (value.Value, error) {
	verb, body, _ := strings.Cut(strings.TrimPrefix(line, "!"), " ")
	r, err := value.Parse([]byte(body), value.DefaultLimits)
	if err != nil {
		return value.Null(), errcode.Wrap(errcode.BadParameter, err)
	}
	s := c.session
	if verb == "login" {
		s.Authorization, s.Tenant, s.Fabric, s.Session = "apikey "+text(r, "key"), text(r, "tenant"), text(r, "fabric"), text(r, "session")
		return value.Null(), nil
	}
	s.Region, s.Idempotency, s.Deadline, s.BodyBytes = text(r, "region"), text(r, "idempotency"), text(r, "deadline"), len(line)
	if collection := text(r, "collection"); collection != "" {
		return c.inCollection(verb, collection, member(r, "argument"))
	}
	return c.inFabric(verb, member(r, "argument"))
}

func (c *lineConn) inCollection(verb, name string, arg value.Value) (value.Value, error) {
	options, keyValue := command.DefaultWriteOptions(), strings.Contains(verb, "Value")
	write := func(op command.Op, key string, document value.Value) (value.Value, error) {
		return run(c, command.Write{Op: op, Collection: name, Key: key, Document: document, KeyValue: keyValue, Options: options}, encodeReceipt)
	}
	writeMany := func(op command.Op) (value.Value, error) {
		return run(c, command.WriteMany{Op: op, Collection: name, Items: arg.Items(), Options: options}, arrayOf(encodeItem))
	}
	switch verb {
	case "getDocument", "getValue":
		return run(c, command.Get{Collection: name, Key: arg.Str(), KeyValue: keyValue}, encodeDocument)
	case "readDocuments", "getValues":
		return run(c, command.GetMany{Collection: name, Keys: each(arg.Items(), value.Value.Str), KeyValue: keyValue}, arrayOf(encodeLookup))
	case "insertDocuments":
		if arg.Kind() == value.KindArray {
			return writeMany(command.Insert)
		}
		return write(command.Insert, "", arg)
	case "updateDocument":
		return write(command.Update, text(arg, "_key"), arg)
	case "replaceDocument":
		return write(command.Replace, text(arg, "_key"), arg)
	case "removeDocument", "removeValue":
		return write(command.Remove, arg.Str(), value.Null())
	case "updateDocuments":
		return writeMany(command.Update)
	case "removeDocuments":
		return writeMany(command.Remove)
	case "setValues", "removeValues":
		return run(c, command.WriteValues{Collection: name, Items: arg.Items(), Remove: verb == "removeValues"}, arrayOf(encodeItem))
	case "exportCollection":
		return c.list(command.List{Collection: name, Range: decodeRange(arg)}, encodeDocument)
	case "listKeysOfValues":
		return c.list(command.List{Collection: name, KeyValue: true, Detail: command.KeysOnly, Range: decodeRange(arg)}, encodeKey)
	case "countDocuments", "countKeyValues":
		return run(c, command.Count{Collection: name, KeyValue: keyValue}, func(r command.CountResult) value.Value { return value.Int(r.Count) })
	case "truncateCollection", "truncateKeyValues":
		return run(c, command.Truncate{Collection: name, KeyValue: keyValue}, encodeNothing)
	case "insertPoints":
		reply, err := dispatch.Run(c.ctx, c.session, command.InsertPoints{Collection: name, Series: arg.Items()})
		return value.Int(int64(reply.Points)), err
	case "publishMessages":
		ids, err := dispatch.Run(c.ctx, c.session, command.Publish{Stream: name, Messages: each(arg.Items(), decodeMessage)})
		return value.Int(int64(len(ids))), err
	}
	return value.Null(), errcode.Fail(errcode.BadParameter, "%q is no command for a collection", verb)
}

func (c *lineConn) inFabric(verb string, arg value.Value) (value.Value, error) {
	switch verb {
	case "writeAtomically":
		return run(c, command.Atomic{Operations: each(arg.Items(), decodeOperation)}, arrayOf(encodeReceipt))
	case "runQuery":
		return run(c, command.Query{Text: text(arg, "query"), Bind: member(arg, "bindVars"), BatchSize: number(arg, "batchSize")}, c.encodeBatch)
	case "nextBatch":
		return run(c, command.Next{Cursor: c.cursor}, c.encodeBatch)
	case "closeCursor":
		return run(c, command.Close{Cursor: c.cursor}, encodeNothing)
	case "beginTransaction":
		return run(c, command.Begin{Write: each(arg.Items(), value.Value.Str)}, encodeNothing)
	case "commitTransaction":
		return run(c, command.Commit{Transaction: c.session.Transaction}, encodeNothing)
	case "abortTransaction":
		return run(c, command.Abort{Transaction: c.session.Transaction}, encodeNothing)
	}
	return value.Null(), errcode.Fail(errcode.BadParameter, "%q is no command, or needs a collection", verb)
}

func run[C command.Command[C, R], R any](c *lineConn, cmd C, encode func(R) value.Value) (value.Value, error) {
	result, err := dispatch.Run(c.ctx, c.session, cmd)
	if err != nil {
		return value.Null(), err
	}
	return encode(result), nil
}

func (c *lineConn) list(l command.List, encode func(command.Document) value.Value) (value.Value, error) {
	var rows []value.Value
	for {
		page, err := dispatch.Run(c.ctx, c.session, l)
		rows = append(rows, each(page.Rows, encode)...)
		if err != nil || !page.More {
			return value.Array(rows...), err
		}
		l = l.Next(page)
	}
}

func decodeRange(v value.Value) command.Range {
	return command.Range{After: text(v, "after"), Limit: number(v, "limit")}
}

func decodeMessage(v value.Value) command.Message {
	return command.Message{Key: text(v, "key"), Payload: value.AppendJSON(nil, member(v, "value")), JSON: true}
}

func decodeOperation(v value.Value) command.Operation {
	o := command.Operation{Kind: text(v, "op"), Collection: text(v, "collection"), Key: text(v, "key"), Document: member(v, "document")}
	o.Options = command.DefaultWriteOptions()
	if o.Kind == "kvset" {
		o.Document = value.Object().With("_key", member(v, "key")).With("value", member(v, "value"))
	}
	return o
}

func (c *lineConn) encodeBatch(b command.QueryBatch) value.Value {
	if b.More {
		c.cursor = b.ID
	}
	return value.Object().With("result", value.Lazy([]byte("["+string(b.Rows)+"]"))).With("hasMore", value.Bool(b.More))
}

func encodeNothing[R any](R) value.Value             { return value.Null() }
func encodeError(e *errcode.Error) value.Value       { return value.Lazy(e.AppendJSON(nil)) }
func encodeDocument(d command.Document) value.Value  { return value.Lazy(d.AppendServed(nil)) }
func encodeKey(d command.Document) value.Value       { return value.String(d.Key) }
func encodeReceipt(r command.WriteReply) value.Value { return value.Lazy(r.AppendJSON(nil)) }

func encodeItem(item command.Item) value.Value {
	if item.Err != nil {
		return encodeError(item.Err)
	}
	return encodeReceipt(item.Reply)
}

func encodeLookup(l command.Lookup) value.Value {
	if l.Err != nil {
		return encodeError(l.Err)
	}
	return encodeDocument(l.Document)
}

func arrayOf[T any](encode func(T) value.Value) func([]T) value.Value {
	return func(items []T) value.Value { return value.Array(each(items, encode)...) }
}

func each[From, To any](items []From, convert func(From) To) (out []To) {
	for _, item := range items {
		out = append(out, convert(item))
	}
	return out
}

func member(v value.Value, name string) value.Value {
	m, _ := v.Get(name)
	return m
}

func text(v value.Value, name string) string { return member(v, name).Str() }

func number(v value.Value, name string) int {
	n, _ := member(v, name).Int64()
	return int(n)
}
