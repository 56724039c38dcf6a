package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
)

// Delegation tokens (ZkData: DelegationTokenInfoZNode). Brokers keep them in memory, and
// read a token again when a change names it.
const (
	pathTokens        = "/delegation_token/tokens"
	pathTokenChanges  = "/delegation_token/token_changes"
	tokenChangePrefix = pathTokenChanges + "/token_change_"
)

type tokenDocument struct {
	Version   int      `json:"version"`
	Owner     string   `json:"owner"`
	Requester string   `json:"tokenRequester,omitempty"` // since version 3
	Renewers  []string `json:"renewers"`
	IssueMs   int64    `json:"issueTimestamp"`
	MaxMs     int64    `json:"maxTimestamp"`
	ExpiryMs  int64    `json:"expiryTimestamp"`
	ID        string   `json:"tokenId"`
}

func encodeToken(t *access.Token) []byte {
	text := func(p access.Principal) string { name := p.String(); return EntityNode(&name) }
	document := tokenDocument{
		Version: 1, Owner: text(t.Owner), Renewers: []string{},
		IssueMs: t.IssueMs, MaxMs: t.MaxMs, ExpiryMs: t.ExpiryMs, ID: t.ID,
	}
	if t.Requester != t.Owner { // interbroker.TokenOfOtherOwner
		document.Version, document.Requester = 3, text(t.Requester)
	}
	for _, renewer := range t.Renewers {
		document.Renewers = append(document.Renewers, text(renewer))
	}
	return mustMarshal(document)
}

func decodeToken(path string, data []byte) (access.Token, error) {
	var document tokenDocument
	err := json.Unmarshal(data, &document)
	principal := func(text string) access.Principal {
		name, failure := url.QueryUnescape(text)
		kind, name, found := strings.Cut(name, ":")
		if failure != nil || !found {
			err = errors.Join(err, fmt.Errorf("%q is no principal", text))
		}
		return access.Principal{Type: kind, Name: name}
	}
	token := access.Token{ID: document.ID, Owner: principal(document.Owner), IssueMs: document.IssueMs, MaxMs: document.MaxMs, ExpiryMs: document.ExpiryMs}
	token.Requester = token.Owner
	if document.Version >= 3 {
		token.Requester = principal(document.Requester)
	}
	for _, renewer := range document.Renewers {
		token.Renewers = append(token.Renewers, principal(renewer))
	}
	if err != nil {
		return access.Token{}, malformed(path, data, err)
	}
	return token, nil
}

// EnsureTokenPaths creates the parent znodes of delegation tokens, if they are missing.
func (r *Registry) EnsureTokenPaths(ctx context.Context) error {
	return r.ensure(ctx, []string{"/delegation_token", pathTokens, pathTokenChanges})
}

// tokenPath escapes the id, because it may come from a client.
func tokenPath(id string) string { return pathTokens + "/" + url.QueryEscape(id) }

// Token returns the delegation token with an id. The error is ErrNoNode if there is none.
func (r *Registry) Token(ctx context.Context, id string) (access.Token, error) {
	path := tokenPath(id)
	result := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: path}})[0]
	if result.Err != nil {
		return access.Token{}, fmt.Errorf("read %s: %w", path, result.Err)
	}
	return decodeToken(path, result.Data)
}

// Tokens returns all delegation tokens. Malformed ones are logged, and left out.
func (r *Registry) Tokens(ctx context.Context) ([]access.Token, error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: pathTokens}})[0]
	if listing.Err != nil {
		return nil, fmt.Errorf("list %s: %w", pathTokens, listing.Err)
	}
	ops := make([]Op, len(listing.Children))
	for i, name := range listing.Children {
		ops[i] = Op{Kind: OpGet, Path: pathTokens + "/" + name}
	}
	var tokens []access.Token
	for i, result := range r.readInParts(ctx, ops) {
		if errors.Is(result.Err, ErrNoNode) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		if token, err := decodeToken(ops[i].Path, result.Data); err == nil {
			tokens = append(tokens, token)
		} else {
			r.logger.Warn("ignoring an unreadable delegation token", "error", err)
		}
	}
	return tokens, nil
}

// CreateToken stores a new delegation token, and notifies all brokers.
func (r *Registry) CreateToken(ctx context.Context, token *access.Token) error {
	return r.changeToken(ctx, token.ID, func(*OpResult) (content, error) { return content{data: encodeToken(token)}, nil })
}

// AlterToken changes a delegation token, or deletes it unless edit keeps it, and notifies all brokers. The error is
// DELEGATION_TOKEN_NOT_FOUND if there is none. edit runs again if another writer was faster.
func (r *Registry) AlterToken(ctx context.Context, id string, edit func(*access.Token) (keep bool, err error)) error {
	return r.changeToken(ctx, id, func(read *OpResult) (content, error) {
		if read.Err != nil {
			return content{}, kerr.DelegationTokenNotFound
		}
		token, err := decodeToken(tokenPath(id), read.Data)
		if err != nil {
			return content{}, err
		}
		keep, err := edit(&token)
		return content{encodeToken(&token), !keep}, err
	})
}

func (r *Registry) changeToken(ctx context.Context, id string, edit func(*OpResult) (content, error)) error {
	notification := zkclient.CreateSequential(tokenChangePrefix, []byte(id))
	return r.apply(ctx, &change{path: tokenPath(id), generation: pathTokens, notification: notification, edit: edit})
}

// TokenChanges returns a follower of the changes of tokens. It calls load with a token's id, or loadAll if any token may
// have changed.
func (r *Registry) TokenChanges(load func(ctx context.Context, id string) error, loadAll func(context.Context) error) *Changes {
	return r.changes(tokenChangePrefix, func(ctx context.Context, ids [][]byte) error {
		if ids == nil {
			return loadAll(ctx)
		}
		for _, id := range ids {
			if err := load(ctx, string(id)); err != nil && !errors.Is(err, jute.BadArguments) { // no token has that id
				return err
			}
		}
		return nil
	})
}
