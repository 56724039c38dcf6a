package tools

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
)

func tokensTool() *Tool {
	return &Tool{
		Name: "kafka-delegation-tokens", About: "Create, renew, expire and describe delegation tokens.",
		options: []option{
			{"bootstrap-server", textValue, "The brokers, HOST:PORT,HOST:PORT.", ""},
			{"command-config", fileValue, "A file with client properties, for example the user's password.", ""},
			{"create", noValue, "Create a token.", ""},
			{"renew", noValue, "Let a token expire later.", ""},
			{"expire", noValue, "Let a token expire sooner.", ""},
			{"describe", noValue, "Show the tokens of some users, or all that you may see.", ""},
			{"owner-principal", manyValues, "Whose tokens, for example User:alice.", ""},
			{"renewer-principal", manyValues, "Who else may renew the new token.", ""},
			{"max-life-time-period", numberValue, "How long it can be renewed, in ms; -1: as long as the brokers allow.", ""},
			{"renew-time-period", numberValue, "How long it is valid from now on, in ms; -1: the brokers' default.", ""},
			{"expiry-time-period", numberValue, "How long it is still valid, in ms; -1: delete it now.", ""},
			{"hmac", textValue, "The HMAC of the token.", ""},
		},
		run: runTokens,
	}
}

func runTokens(ctx context.Context, terminal Terminal, args *arguments) error {
	action := args.one("create", "renew", "expire", "describe")
	if action == "" {
		return usageError("Command must include exactly one action: --create, --renew, --expire or --describe")
	}
	needed := map[string][]string{"create": {"max-life-time-period"}, "renew": {"hmac", "renew-time-period"}, "expire": {"hmac", "expiry-time-period"}}
	if err := args.require(append([]string{"bootstrap-server", "command-config"}, needed[action]...)...); err != nil {
		return err
	}
	owners, err := principals(args.all("owner-principal"))
	if err != nil {
		return err
	}
	client, err := connectTool(ctx, terminal, args, "command-config")
	if err != nil {
		return err
	}
	defer client.Close()
	switch action {
	case "create":
		return createToken(ctx, terminal, args, client, owners)
	case "describe":
		return describeTokens(ctx, terminal, client, owners)
	case "renew":
		return changeExpiry(ctx, terminal, args, "renew", "renew-time-period", client.RenewDelegationToken)
	}
	return changeExpiry(ctx, terminal, args, "expire", "expiry-time-period", client.ExpireDelegationToken)
}

func createToken(ctx context.Context, terminal Terminal, args *arguments, client *admin.Client, owners []kadm.Principal) error {
	renewers, err := principals(args.all("renewer-principal"))
	if err != nil {
		return err
	}
	wanted := kadm.CreateDelegationToken{Renewers: renewers, MaxLifetime: period(args, "max-life-time-period")}
	if len(owners) > 0 {
		wanted.Owner = &owners[0]
		if err := client.Require(ctx, kmsg.CreateDelegationToken, 3, "--owner-principal"); err != nil {
			return err
		}
	}
	fmt.Fprintf(terminal.Out, "Calling create token operation with renewers :%s , max-life-time-period :%d\n", listed(renewers), args.number("max-life-time-period", 0))
	token, err := client.CreateDelegationToken(ctx, wanted)
	if err != nil {
		return err
	}
	fmt.Fprintf(terminal.Out, "Created delegation token with tokenId : %s\n", token.TokenID)
	printTokens(terminal.Out, token)
	return nil
}

// changeExpiry renews or expires a token.
func changeExpiry(ctx context.Context, terminal Terminal, args *arguments, action, option string, change func(context.Context, []byte, time.Duration) (time.Time, error)) error {
	hmac, err := base64.StdEncoding.DecodeString(args.text("hmac"))
	if err != nil {
		return fmt.Errorf("--hmac: %w", err)
	}
	fmt.Fprintf(terminal.Out, "Calling %s token operation with hmac :%s , %s-time-period :%d\n", action, args.text("hmac"), action, args.number(option, 0))
	expiry, err := change(ctx, hmac, period(args, option))
	if err != nil {
		return err
	}
	fmt.Fprintf(terminal.Out, "Completed %s operation. New expiry date : %s", action, tokenDate(expiry))
	return nil
}

func describeTokens(ctx context.Context, terminal Terminal, client *admin.Client, owners []kadm.Principal) error {
	if len(owners) == 0 {
		fmt.Fprintln(terminal.Out, "Calling describe token operation for current user.")
	} else {
		fmt.Fprintf(terminal.Out, "Calling describe token operation for owners: %s\n", listed(owners))
	}
	tokens, err := client.DescribeDelegationTokens(ctx, owners...)
	if err != nil {
		return err
	}
	fmt.Fprintf(terminal.Out, "Total number of tokens : %d", len(tokens))
	printTokens(terminal.Out, tokens...)
	return nil
}

func period(args *arguments, option string) time.Duration {
	return time.Duration(args.number(option, 0)) * time.Millisecond
}

func principals(texts []string) (found []kadm.Principal, err error) {
	for _, text := range texts {
		kind, name, complete := strings.Cut(strings.TrimSpace(text), ":")
		if !complete {
			return nil, errors.New("expected a string in format principalType:principalName but got " + text)
		}
		found = append(found, kadm.Principal{Type: kind, Name: name})
	}
	return found, nil
}

// listed prints principals like a list in Java.
func listed(principals []kadm.Principal) string {
	texts := make([]string, len(principals))
	for i, p := range principals {
		texts[i] = access.Principal(p).String()
	}
	return "[" + strings.Join(texts, ", ") + "]"
}

func tokenDate(at time.Time) string { return at.Local().Format("2006-01-02T15:04") }

func printTokens(out io.Writer, tokens ...kadm.DelegationToken) {
	const row = "\n%-15s %-30s %-15s %-15s %-25s %-15s %-15s %-15s\n"
	fmt.Fprintf(out, row, "TOKENID", "HMAC", "OWNER", "REQUESTER", "RENEWERS", "ISSUEDATE", "EXPIRYDATE", "MAXDATE")
	for _, t := range tokens {
		fmt.Fprintf(out, row, t.TokenID, base64.StdEncoding.EncodeToString(t.HMAC), access.Principal(t.Owner), access.Principal(t.TokenRequesterPrincipal),
			listed(t.Renewers), tokenDate(t.IssueTimestamp), tokenDate(t.ExpiryTimestamp), tokenDate(t.MaxTimestamp))
	}
}
