package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// system_unix.go states what the exported functions guarantee on every system.

// The Windows API cannot suspend a process or read a suspend count, but ntdll.dll can since Windows 8.1.
var (
	ntdll                    = windows.NewLazySystemDLL("ntdll.dll")
	ntSuspendProcess         = ntdll.NewProc("NtSuspendProcess")
	ntResumeProcess          = ntdll.NewProc("NtResumeProcess")
	ntGetNextThread          = ntdll.NewProc("NtGetNextThread")
	ntQueryInformationThread = ntdll.NewProc("NtQueryInformationThread")
)

// Detach gives the process a console of its own, which has no window and which its children inherit.
// With DETACHED_PROCESS it would have no console, and Windows would open a window for each child.
func Detach(cmd *exec.Cmd) {
	flags := uint32(windows.CREATE_NO_WINDOW | windows.CREATE_NEW_PROCESS_GROUP)
	// An SSH server runs a session in a job, and kills the job's processes when the session ends.
	var job windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	err := windows.QueryInformationJobObject(0, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&job)), uint32(unsafe.Sizeof(job)), nil)
	if err == nil && job.BasicLimitInformation.LimitFlags&windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK != 0 {
		flags |= windows.CREATE_BREAKAWAY_FROM_JOB
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: flags}
}

// Kill ends a process with the exit code that a shell reports for SIGKILL.
func Kill(pid int) error {
	return withProcess(pid, windows.PROCESS_TERMINATE, func(p windows.Handle) error {
		err := windows.TerminateProcess(p, 128+uint32(syscall.SIGKILL))
		if errors.Is(err, windows.ERROR_ACCESS_DENIED) {
			return nil // the handle has the right, so the process is already exiting
		}
		return os.NewSyscallError("TerminateProcess", err)
	})
}

// Terminate sets the event of [OnTerminate]. It kills a process that has no such event, as SIGTERM
// kills a process that has no handler.
func Terminate(pid int) error {
	event, err := windows.OpenEvent(windows.EVENT_MODIFY_STATE, false, terminateEvent(pid))
	if err != nil {
		return Kill(pid)
	}
	defer windows.CloseHandle(event)
	return os.NewSyscallError("SetEvent", windows.SetEvent(event))
}

// OnTerminate waits for a named event, because Windows cannot send a signal to a detached process.
func OnTerminate(f func()) {
	// The call also fails if the event exists, in which case it may belong to another user.
	event, err := windows.CreateEvent(nil, 0, 0, terminateEvent(os.Getpid()))
	if err != nil {
		return
	}
	go func() {
		if _, err := windows.WaitForSingleObject(event, windows.INFINITE); err == nil {
			f()
		}
	}()
}

// terminateEvent returns a name that is valid in all login sessions.
func terminateEvent(pid int) *uint16 {
	return windows.StringToUTF16Ptr(fmt.Sprintf(`Global\leasehold-terminate-%d`, pid))
}

const suspendAccess = windows.PROCESS_SUSPEND_RESUME | windows.PROCESS_QUERY_INFORMATION

// Pause adds one to the suspend count of each thread, unless the process is paused.
func Pause(pid int) error {
	return withProcess(pid, suspendAccess, func(p windows.Handle) error {
		if isPaused(p) {
			return nil
		}
		return callOnProcess(ntSuspendProcess, p)
	})
}

// Resume subtracts one from the suspend count of each thread until the process runs. Concurrent calls
// of Pause can have added more than one. Subtracting too much could release a thread whose registers
// Go's runtime is changing.
func Resume(pid int) error {
	return withProcess(pid, suspendAccess, func(p windows.Handle) (err error) {
		const maxSuspendCount = 127
		for i := 0; i < maxSuspendCount && err == nil && isPaused(p); i++ {
			err = callOnProcess(ntResumeProcess, p)
		}
		return err
	})
}

func callOnProcess(f *windows.LazyProc, p windows.Handle) error {
	if status, _, _ := f.Call(uintptr(p)); status != 0 {
		return os.NewSyscallError(f.Name, windows.NTStatus(status).Errno())
	}
	return nil
}

// isPaused reports whether most threads of a process are suspended. One thread is not enough, because
// Go's runtime suspends a thread to preempt its goroutine. All threads would be too many, because
// other programs can start a thread in a paused process.
func isPaused(p windows.Handle) bool {
	const threadSuspendCount = 35 // a THREADINFOCLASS
	var suspended, running int
	for thread := nextThread(p, 0); thread != 0; thread = nextThread(p, thread) {
		var count uint32
		status, _, _ := ntQueryInformationThread.Call(uintptr(thread), threadSuspendCount, uintptr(unsafe.Pointer(&count)), unsafe.Sizeof(count), 0)
		switch {
		case status != 0 || exitsWithin(thread, 0):
		case count > 0:
			suspended++
		default:
			running++
		}
	}
	return suspended > running
}

// nextThread closes a thread's handle and opens the next thread. The handle 0 stands for both ends of
// the list.
func nextThread(p, thread windows.Handle) (next windows.Handle) {
	if thread != 0 {
		defer windows.CloseHandle(thread)
	}
	const access = windows.THREAD_QUERY_INFORMATION | windows.SYNCHRONIZE
	if status, _, _ := ntGetNextThread.Call(uintptr(p), uintptr(thread), access, 0, 0, uintptr(unsafe.Pointer(&next))); status != 0 {
		return 0
	}
	return next
}

// TryLock locks the same byte as bbolt: the last one that a file can have. Windows refuses to read or
// write locked bytes, so the lock must not cover any data. The file must be open for reading.
func TryLock(f *os.File) (bool, error) {
	last := windows.Overlapped{Offset: ^uint32(0), OffsetHigh: ^uint32(0)}
	err := windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &last)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return false, nil
	}
	return err == nil, os.NewSyscallError("LockFileEx", err)
}

// Find describes a process. It returns false if the process has exited, or if this user may not read
// its command line.
func Find(pid int) (info Info, ok bool) {
	err := withProcess(pid, windows.PROCESS_QUERY_INFORMATION|windows.PROCESS_VM_READ, func(p windows.Handle) error {
		// The read can fail while a starting process moves its command line, and while an exiting
		// process still has its files open.
		line, err := commandLine(p)
		for attempt := 0; err != nil && attempt < 5 && !exitsWithin(p, 20); attempt++ {
			line, err = commandLine(p)
		}
		if err != nil {
			return err
		}
		args, err := windows.DecomposeCommandLine(line)
		info = Info{PID: pid, Args: args, Paused: isPaused(p), OtherUser: otherUser(p)}
		return err
	})
	return info, err == nil && len(info.Args) > 0
}

// commandLine follows the pointers from the process environment block (PEB) to the command line. The
// addresses belong to another process, so they are kept in integers, which the garbage collector ignores.
func commandLine(p windows.Handle) (string, error) {
	var basic struct{ _, peb, _, _, _, _ uintptr } // PROCESS_BASIC_INFORMATION
	err := windows.NtQueryInformationProcess(p, windows.ProcessBasicInformation, unsafe.Pointer(&basic), uint32(unsafe.Sizeof(basic)), nil)
	read := func(address uintptr, to unsafe.Pointer, size uintptr) {
		if err == nil {
			err = windows.ReadProcessMemory(p, address, (*byte)(to), size, nil)
		}
	}
	var parameters uintptr
	read(basic.peb+unsafe.Offsetof(windows.PEB{}.ProcessParameters), unsafe.Pointer(&parameters), unsafe.Sizeof(parameters))
	var line struct { // UNICODE_STRING
		bytes, _ uint16
		address  uintptr
	}
	read(parameters+unsafe.Offsetof(windows.RTL_USER_PROCESS_PARAMETERS{}.CommandLine), unsafe.Pointer(&line), unsafe.Sizeof(line))
	text := make([]uint16, line.bytes/2+1)
	read(line.address, unsafe.Pointer(&text[0]), uintptr(line.bytes))
	return windows.UTF16ToString(text), err
}

// otherUser returns the value of Info.OtherUser. It is a security identifier, because looking up a name
// can wait for a domain controller.
func otherUser(p windows.Handle) string {
	if user := userOf(p); user != userOf(windows.CurrentProcess()) {
		return user
	}
	return ""
}

func userOf(p windows.Handle) string {
	var token windows.Token
	if windows.OpenProcessToken(p, windows.TOKEN_QUERY, &token) == nil {
		defer token.Close()
		if user, err := token.GetTokenUser(); err == nil {
			return user.User.Sid.String()
		}
	}
	return "unknown"
}

// allPIDs lists only the programs that are named like leasehold or like this program. Find reads the
// memory of a process, and virus scanners object to a program that does so for every process.
func allPIDs() (pids []int, err error) {
	self, _ := os.Executable()
	snapshot, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return nil, os.NewSyscallError("CreateToolhelp32Snapshot", err)
	}
	defer windows.CloseHandle(snapshot)
	entry := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err := windows.Process32First(snapshot, &entry); err == nil; err = windows.Process32Next(snapshot, &entry) {
		name := strings.ToLower(windows.UTF16ToString(entry.ExeFile[:]))
		if strings.Contains(name, "leasehold") || name == strings.ToLower(filepath.Base(self)) {
			pids = append(pids, int(entry.ProcessID))
		}
	}
	return pids, nil
}

// withProcess calls f with a handle that has the given access rights. Like kill(2), it returns ESRCH if
// the process does not exist.
func withProcess(pid int, access uint32, f func(windows.Handle) error) error {
	p, err := windows.OpenProcess(access|windows.SYNCHRONIZE, false, uint32(pid))
	if errors.Is(err, windows.ERROR_INVALID_PARAMETER) {
		return syscall.ESRCH
	} else if err != nil {
		return os.NewSyscallError("OpenProcess", err)
	}
	defer windows.CloseHandle(p)
	if exitsWithin(p, 0) { // a process keeps its ID while any handle refers to it
		return syscall.ESRCH
	}
	return f(p)
}

// exitsWithin waits for a process or a thread to exit.
func exitsWithin(h windows.Handle, milliseconds uint32) bool {
	result, _ := windows.WaitForSingleObject(h, milliseconds)
	return result == windows.WAIT_OBJECT_0
}
