@echo off
rem The counterpart of cluster.sh for Windows. To list the commands, run: scripts\cluster.cmd help
setlocal DisableDelayedExpansion
if exist "%~dp0..\bin\leasehold.exe" goto run
echo bin\leasehold.exe is missing; building it with: go build -o bin/ . 1>&2
go build -C "%~dp0.." -trimpath -buildvcs=false -o bin/ .
if errorlevel 1 exit /b 1
:run
"%~dp0..\bin\leasehold.exe" cluster --wrapper "%~f0" %*
exit /b %errorlevel%
