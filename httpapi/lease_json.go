package httpapi

import (
	"bytes"
	"strconv"

	"leasehold/httpapi/wire"
)

// writeLease appends the same bytes as writeValue, but several times faster. A page has up to a
// thousand leases, and encoding/json would spend most of the request's time on inspecting their fields.
func writeLease(b *bytes.Buffer, l *wire.Lease) {
	hasRareField := l.ClusterID != "" || l.Term != 0 || l.Index != 0 || l.Queue != nil || l.SlotsHeld != 0 || l.StaleRead != nil
	if hasRareField { // No item of a list has these fields.
		writeValue(b, l)
		return
	}
	writeText(b, `{"name":`, l.Name)
	writeText(b, `,"state":`, l.State)
	writeOptionalText(b, `,"holder":`, l.Holder)
	writeOptionalNumber(b, `,"token":`, l.Token)
	writeOptionalNumber(b, `,"ttl_ms":`, l.TTLMillis)
	writeOptionalNumber(b, `,"lock_delay_ms":`, l.LockDelayMillis)
	writeOptionalNumber(b, `,"cooling_since":`, l.CoolingSince)
	if l.RemainingMillis != nil {
		writeNumber(b, `,"remaining_ms":`, *l.RemainingMillis)
	}
	writeOptionalText(b, `,"value":`, l.Value)
	writeOptionalText(b, `,"request_id":`, l.RequestID)
	writeOptionalText(b, `,"granted_at":`, l.GrantedAt)
	writeOptionalText(b, `,"renewed_at":`, l.RenewedAt)
	writeNumber(b, `,"renewals":`, l.Renewals)
	writeNumber(b, `,"waiters":`, int64(l.Waiters))
	if l.Last != nil {
		b.WriteString(`,"last":`)
		writeValue(b, l.Last)
	}
	writeOptionalNumber(b, `,"generation":`, l.Generation)
	b.WriteByte('}')
}

// writeText appends a prefix and a JSON string. It leaves all escaping to encoding/json.
func writeText(b *bytes.Buffer, prefix, text string) {
	b.WriteString(prefix)
	if needsEscaping(text) {
		writeValue(b, text)
		return
	}
	b.WriteByte('"')
	b.WriteString(text)
	b.WriteByte('"')
}

func needsEscaping(text string) bool {
	for _, c := range []byte(text) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			return true
		}
	}
	return false
}

func writeOptionalText(b *bytes.Buffer, prefix, text string) {
	if text != "" {
		writeText(b, prefix, text)
	}
}

func writeNumber[N int64 | uint64](b *bytes.Buffer, prefix string, n N) {
	b.WriteString(prefix)
	if n < 0 {
		b.Write(strconv.AppendInt(b.AvailableBuffer(), int64(n), 10))
	} else {
		b.Write(strconv.AppendUint(b.AvailableBuffer(), uint64(n), 10))
	}
}

func writeOptionalNumber[N int64 | uint64](b *bytes.Buffer, prefix string, n N) {
	if n != 0 {
		writeNumber(b, prefix, n)
	}
}
