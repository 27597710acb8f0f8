package dispatch

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

// Execute runs a command within a request that api has admitted on this machine. The handlers of opaque requests use it in place of Run.
func Execute[C command.Command[C, R], R any](ctx context.Context, b *Backend, r *api.Request, cmd C) (R, error) {
	switch {
	case r.Splits():
		return split(ctx, b, r, cmd)
	case r.RecordsReply():
		return executeOnce(ctx, r, cmd)
	}
	return cmd.Run(ctx, b.Service, r.Call)
}

// executeOnce records the result of a keyed command that has no commit of its own, or returns the recorded one.
func executeOnce[C command.Command[C, R], R any](ctx context.Context, r *api.Request, cmd C) (result R, err error) {
	encoder := command.NewEncoder(nil)
	cmd.Code(encoder)
	content := fmt.Sprintf("%s %x", cmd.Name(), sha256.Sum256(encoder.Message()))
	first, err := r.RunOnce(ctx, content, func(record func(*api.RecordedReply) error) (err error) {
		if result, err = cmd.Run(ctx, r.Service(), r.Call); err != nil {
			return err
		}
		encoder := command.NewEncoder(nil)
		cmd.CodeResult(encoder, &result)
		return record(&api.RecordedReply{Body: base64.StdEncoding.EncodeToString(encoder.Message())})
	})
	if first == nil || err != nil {
		return result, err
	}
	message, err := base64.StdEncoding.DecodeString(first.Body)
	if err != nil {
		return result, err
	}
	decoder := command.NewDecoder(message)
	cmd.CodeResult(decoder, &result)
	return result, decoder.End()
}
