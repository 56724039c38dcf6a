package zkclient

import (
	"context"
	"io"
	"time"
)

// wordBound is how long a server may take to answer a four-letter word.
const wordBound = 5 * time.Second

// wordOfClosing is what telnet sends for Ctrl-C. Every server then closes the connection, whatever its whitelist says.
const wordOfClosing = "\xff\xf4\xff\xfd"

// FourLetterWord asks one server one of ZooKeeper's four-letter words, for example "srvr". A server
// of another kind closes the connection, and the answer is empty. Only Dial and Secure matter.
func (c Config) FourLetterWord(ctx context.Context, addr, word string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, wordBound)
	defer cancel()
	return c.ask(ctx, target{addr, addr}, word)
}

func (c *Config) ask(ctx context.Context, to target, word string) (string, error) {
	conn, err := c.dial(ctx, to)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, word); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(conn)
	return string(answer), err
}
