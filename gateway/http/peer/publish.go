package peer

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"

	"github.com/selvedge-db/selvedge/dispatch/command"
	"github.com/selvedge-db/selvedge/value"
)

func sendPublish(ctx context.Context, p *part, cmd command.Publish) ([]string, error) {
	path := "/streams/" + url.PathEscape(cmd.Stream)
	if cmd.Single {
		var reply struct{ Result string }
		m := &cmd.Messages[0]
		err := p.call(ctx, http.MethodPost, path+"/publish", url.Values{"key": {m.Key}}, m.Payload, &reply)
		return []string{reply.Result}, err
	}
	messages := make([]value.Value, len(cmd.Messages))
	for i := range messages {
		messages[i] = messageValue(&cmd.Messages[i])
	}
	var reply struct{ Result []string }
	err := p.call(ctx, http.MethodPost, path+"/messages", nil, value.AppendJSON(nil, value.Array(messages...)), &reply)
	return reply.Result, err
}

func messageValue(m *command.Message) value.Value {
	v := value.Object().With("key", value.String(m.Key)).With("properties", m.Properties).
		With("eventTime", value.Int(m.EventTime)).With("due", value.Int(m.Due))
	if content, err := value.Parse(m.Payload, value.DefaultLimits); m.JSON && err == nil {
		return v.With("value", content)
	}
	return v.With("payload", value.String(base64.StdEncoding.EncodeToString(m.Payload)))
}
