package httpapi

import (
	"bytes"
	"io"
	"iter"
	"reflect"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
)

// The response to a list request can be large even though the number of items is limited, because
// one item may take 100 bytes or 100 kB. The server must not return fewer items to save memory,
// because a client may mistake a short page for the last page. Instead, the server encodes each
// item only when the client has read the preceding items.

// listResponse returns a response that contains a list. envelope is the body without the items: the
// items are inserted into the first empty array of its JSON. retained is the number of bytes that
// the iterator keeps in memory. An error from the iterator aborts the response. The iterator may
// reuse an item after it has yielded that item.
func listResponse(envelope any, items iter.Seq2[any, error], retained int, at position) response {
	encode := func(w io.Writer) error {
		b := new(bytes.Buffer)
		encodeJSON(b, envelope)
		split := bytes.Index(b.Bytes(), []byte("[]")) + len("[")
		tail := bytes.Clone(b.Bytes()[split:])
		b.Truncate(split)
		separator := ""
		for item, err := range items {
			if err != nil {
				return err
			}
			b.WriteString(separator)
			separator = ","
			if l, ok := item.(*wire.Lease); ok {
				writeLease(b, l)
			} else {
				writeValue(b, item)
			}
			if b.Len() >= writePiece {
				if _, err := b.WriteTo(w); err != nil {
					return err
				}
			}
		}
		b.Write(tail)
		_, err := b.WriteTo(w)
		return err
	}
	return response{encode: encode, retained: retained, contentType: "application/json", at: at}
}

// writeValue appends a JSON value without a newline.
func writeValue(b *bytes.Buffer, value any) {
	encodeJSON(b, value)
	b.Truncate(b.Len() - len("\n"))
}

// viewsResponse is listResponse for views of the state machine. The views share their strings with
// the state machine, so only the slice counts as retained memory.
func viewsResponse[View, Item any](envelope any, views []View, render func(View) Item, at position) response {
	items := func(yield func(any, error) bool) {
		var item Item
		for _, view := range views {
			item = render(view)
			if !yield(&item, nil) {
				return
			}
		}
	}
	return listResponse(envelope, items, cap(views)*int(reflect.TypeFor[View]().Size()), at)
}

// logStep is how many log entries are decoded at a time.
const logStep = 16

// logEntries yields the entries of page and the entries that follow, up to limit in total. It stops
// at the page's last index, or earlier if the log is compacted or truncated in the meantime.
func (s *Server) logEntries(page cluster.LogPage, limit int) iter.Seq2[any, error] {
	return func(yield func(any, error) bool) {
		for last := page.Last; len(page.Entries) > 0; {
			var next uint64
			for _, e := range page.Entries {
				if !yield(logEntryOf(e), nil) {
					return
				}
				next, limit = e.Index+1, limit-1
			}
			if limit <= 0 || next > last || len(page.Entries) < logStep {
				return
			}
			var err error
			if page, err = s.backend.Log(next, min(logStep, limit, int(last-next+1))); err != nil {
				yield(nil, err)
				return
			}
			if page.First > next {
				return
			}
		}
	}
}
