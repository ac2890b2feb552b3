package cli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLogQueue_SlowReader_DropsLinesAndReportsIt(t *testing.T) {
	var read output
	begun, resume := make(chan bool), make(chan bool)
	log := newLogQueue(writerFunc(func(line []byte) (int, error) {
		if strings.HasPrefix(string(line), "first") {
			close(begun)
			<-resume
		}
		return read.Write(line)
	}))
	fmt.Fprintln(log, "first")
	<-begun
	for i := range logLines + 7 {
		fmt.Fprintln(log, "line", i)
	}
	close(resume)
	for late := time.After(testTimeout); !strings.Contains(read.String(), fmt.Sprintln("line", logLines-1)); {
		select {
		case <-late:
			t.Fatalf("timed out waiting for the buffered lines; the log is %q", read.String())
		case <-time.After(time.Millisecond):
		}
	}
	fmt.Fprintln(log, "last")
	log.close()
	if text := read.String(); !strings.HasSuffix(text, "7 log lines were dropped here, because the log was not read fast enough\nlast\n") {
		t.Errorf("the log ends with %q, want a note about 7 dropped lines and then the last line", text[max(0, len(text)-200):])
	}
}

func TestMessageQueue_WaitsForAReaderThatReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read output
		messages := messageQueue{newLogQueue(writerFunc(func(line []byte) (int, error) {
			time.Sleep(stallTimeout / 2)
			return read.Write(line)
		}))}
		defer messages.close()
		for i := range 5 {
			fmt.Fprintln(messages, "message", i)
			if got := read.String(); !strings.HasSuffix(got, fmt.Sprintln("message", i)) {
				t.Fatalf("after the write of message %d, the reader has only %q", i, got)
			}
		}
	})
}

func TestMessageQueue_EachStallCausesOneDelayAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read output
		resume := make(chan bool)
		messages := messageQueue{newLogQueue(writerFunc(func(line []byte) (int, error) {
			if string(line) == "a" {
				<-resume
			}
			return read.Write(line)
		}))}
		for stall := range 2 {
			begun := time.Now()
			for _, message := range []string{"a", "b", "c"} {
				fmt.Fprint(messages, message)
			}
			if waited := time.Since(begun); waited != stallTimeout {
				t.Errorf("stall %d delayed three messages by %v, want %v", stall, waited, stallTimeout)
			}
			time.AfterFunc(time.Hour, func() { resume <- true })
			if stall == 0 {
				time.Sleep(2 * time.Hour)
			}
		}
		messages.drain(t.Context())
		if got := read.String(); got != "abcabc" {
			t.Errorf("the reader got %q, want all messages in order", got)
		}
	})
}

func TestLogQueue_Drain_EndsSoonAfterItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := newLogQueue(writerFunc(func([]byte) (int, error) {
			<-t.Context().Done()
			return 0, nil
		}))
		fmt.Fprintln(queue, "unread")
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		begun := time.Now()
		queue.drain(ctx)
		if waited, want := time.Since(begun), time.Hour+exitTimeout; waited != want {
			t.Errorf("drain returned after %v, want %v", waited, want)
		}
	})
}
