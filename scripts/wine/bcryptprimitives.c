// This library fills two gaps of Wine 8, so that it can run Go programs without changes to them.
#include <windows.h>
#include <ntsecapi.h>

// Go's runtime loads bcryptprimitives.dll for this function.
__declspec(dllexport) BOOL WINAPI ProcessPrng(BYTE *data, SIZE_T size) { return RtlGenRandom(data, size); }

// os.RemoveAll tries a recent way to delete a file. It falls back to the older way if Windows responds
// with STATUS_INVALID_INFO_CLASS, but Wine responds with STATUS_NOT_IMPLEMENTED.
static LONG (WINAPI *original)(HANDLE, void *, void *, ULONG, int);

static LONG WINAPI setInformationFile(HANDLE file, void *io, void *info, ULONG size, int class) {
  LONG status = original(file, io, info, size, class);
  return status == (LONG)0xC0000002 ? (LONG)0xC0000003 : status;
}

// DllMain replaces the function in this process's copy of the export table of ntdll.dll. The table
// holds 32-bit offsets, so this library must be linked to an address shortly after ntdll.dll.
BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *reserved) {
  if (reason != DLL_PROCESS_ATTACH) return TRUE;
  BYTE *ntdll = (BYTE *)GetModuleHandleA("ntdll.dll");
  IMAGE_NT_HEADERS *headers = (void *)(ntdll + ((IMAGE_DOS_HEADER *)ntdll)->e_lfanew);
  IMAGE_EXPORT_DIRECTORY *exports = (void *)(ntdll + headers->OptionalHeader.DataDirectory[0].VirtualAddress);
  DWORD *offsets = (void *)(ntdll + exports->AddressOfFunctions), protection;
  ULONG_PTR replacement = (BYTE *)setInformationFile - ntdll;
  original = (void *)GetProcAddress((HMODULE)ntdll, "NtSetInformationFile");
  for (DWORD i = 0; i < exports->NumberOfFunctions && replacement <= MAXDWORD; i++) {
    if (ntdll + offsets[i] == (BYTE *)original && VirtualProtect(&offsets[i], 4, PAGE_READWRITE, &protection)) {
      offsets[i] = replacement;
    }
  }
  return TRUE;
}
