package console

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/admin"
	"understudy/internal/tools/cli/tools"
)

// exportWriteTimeout is how long an export waits for a browser that takes no data.
const exportWriteTimeout = 30 * time.Second

// export sends the committed records that the form of the records page selects, as `understudy consume -o json`
// prints them.
func (c *console) export(w http.ResponseWriter, r *http.Request) {
	viewer := c.access.viewer(w, r)
	if viewer == nil {
		return
	}
	file := &download{w: w, name: r.PathValue("topic") + ".jsonl"}
	err := (&request{r, c, viewer.current(r.Context()), viewer}).exportTo(file)
	switch {
	case err == nil:
		_, _ = file.Write(nil) // an empty file needs its header, too
	case file.begun:
		panic(http.ErrAbortHandler) // the browser must not take a part for the whole
	default:
		c.fail(w, r, viewer, err)
	}
}

func (r *request) exportTo(file *download) error {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	_, query, err := r.recordQuery(ctx)
	if err != nil {
		return err
	}
	select {
	case r.exports <- struct{}{}:
		defer func() { <-r.exports }()
	default:
		return &pageError{http.StatusServiceUnavailable, "Other exports are running. Try again when they have ended."}
	}
	// The shared connections close when no page is open.
	client, err := r.viewer.quick.dialer.connect(ctx, kgo.WithContext(r.Context()))
	if err != nil {
		return err
	}
	defer client.Close()
	printer, err := tools.NewRecordPrinter(tools.Terminal{Out: file, Err: io.Discard}, nil)
	if err != nil {
		return err
	}
	if printer.AsJSON = true; r.URL.Query().Has("decoded") {
		printer.Registry = r.schemas
	}
	err = admin.ScanRecords(r.Context(), client, *query, func(record *kgo.Record, visibility admin.Visibility) error {
		switch {
		case visibility == admin.Aborted, visibility == admin.Open:
			return nil
		case visibility == admin.HeldBack && record.Attrs.IsTransactional(): // brokers tell its outcome only later
			return &pageError{http.StatusConflict, fmt.Sprintf("An open transaction hides whether offset %d of partition %d is "+
				"committed. Export when it has ended: the page of the topic names it.", record.Offset, record.Partition)}
		}
		return printer.Print(r.Context(), record)
	})
	if err != nil {
		return err
	}
	return printer.Flush()
}

// download sends its header with the first data, so that an earlier failure can still be a page.
type download struct {
	w     http.ResponseWriter
	name  string
	begun bool
}

func (d *download) Write(data []byte) (int, error) {
	if !d.begun {
		d.begun = true
		d.w.Header().Set("Content-Type", "application/jsonl")
		d.w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", d.name))
	}
	if err := http.NewResponseController(d.w).SetWriteDeadline(time.Now().Add(exportWriteTimeout)); err != nil {
		return 0, err
	}
	return d.w.Write(data)
}
