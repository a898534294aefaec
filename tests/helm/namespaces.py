"""Runs pytest as an unprivileged user, who is root only in new user, mount, network and process namespaces.

    python -m tests.helm.namespaces DIRECTORY PYTEST_ARGUMENT...

Root starts this, because the containers need a range of user ids. All processes end with pytest. DIRECTORY is replaced
by an empty one, which keeps the logs. If the machine refuses a step, the tests are skipped with that reason.
"""

import ctypes
import os
import shutil
import signal
import socket
import sys
from pathlib import Path

#: Empty in the namespaces. Otherwise it holds the reason to skip.
VARIABLE = "HELM_TEST_SKIP"
_FIRST_ID, _ID_COUNT = 300_000, 65_536
#: CLONE_NEWUSER, NEWNS, NEWNET, NEWPID, NEWUTS and NEWIPC.
_NAMESPACES = 0x10000000 | 0x20000 | 0x40000000 | 0x20000000 | 0x4000000 | 0x8000000
_PR_SET_PDEATHSIG = 1
_libc = ctypes.CDLL(None, use_errno=True)


def isolation_problem(uid_map, interfaces):
    """Return why a kubelet must not start here, or None. With the machine's root, it would change kernel settings."""
    if any(int(line.split()[1]) == 0 for line in uid_map.splitlines()):
        return "the user namespace includes the machine's root"
    if others := sorted(set(interfaces) - {"lo"}):
        return f"the network namespace has other interfaces: {', '.join(others)}"
    return None


def check_isolated():
    # Loaded tunnel modules put a fallback device into every new namespace.
    interfaces = [name for _, name in socket.if_nameindex() if not name.endswith(("tnl0", "tunl0", "sit0", "gre0"))]
    problem = isolation_problem(Path("/proc/self/uid_map").read_text(), interfaces)
    assert problem is None, f"{problem} -> run: make job NAME=kubernetes"


def _exec_pytest(directory, arguments, skip_reason):
    variables = {"HOME": str(directory), "PYTHONDONTWRITEBYTECODE": "1", VARIABLE: skip_reason}
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", f"--basetemp={directory}/tests", *arguments]
    os.execve(sys.executable, command, os.environ | variables)


def _run_init(directory, arguments):
    """Act as process 1, which adopts the runtime's daemons. Its exit kills all other processes of the namespace."""
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    if not (pytest := os.fork()):
        _exec_pytest(directory, arguments, "")
    while (ended := os.wait())[0] != pytest:
        pass
    return os.waitstatus_to_exitcode(ended[1])


def _enter(parent, directory):
    """Become root of new namespaces, whose ids the parent maps. Raises OSError."""
    if _libc.unshare(_NAMESPACES):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), "unshare")
    parent.sendall(b"\n")
    if not parent.recv(1):
        os._exit(1)
    os.setgroups([])
    os.setgid(0)
    os.setuid(0)
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
    for path in (sys.executable, __file__, directory):
        os.stat(path)


def _start(directory, arguments):
    """Return the process id of the child in the namespaces. Raises OSError."""
    os.chown(directory, _FIRST_ID, _FIRST_ID)
    ours, theirs = socket.socketpair()
    if not (child := os.fork()):
        ours.close()
        try:
            _enter(theirs, directory)
        except OSError as error:
            theirs.sendall(str(error).encode())
            os._exit(1)
        theirs.close()
        init = os.fork()
        os._exit(os.waitstatus_to_exitcode(os.waitpid(init, 0)[1]) if init else _run_init(directory, arguments))
    theirs.close()
    with ours:
        if (refusal := ours.recv(4096)) == b"\n":
            for name in ("uid_map", "gid_map"):
                Path(f"/proc/{child}/{name}").write_text(f"0 {_FIRST_ID} {_ID_COUNT}")
            ours.sendall(b"\n")
            refusal = ours.recv(4096)
    if refusal:
        raise OSError(refusal.decode())
    return child


def main(directory, arguments):
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    try:
        child = _start(directory, arguments)
    except OSError as error:
        _exec_pytest(directory, arguments, f"the machine refuses to run an unprivileged user in namespaces: {error}")
    status = os.waitpid(child, 0)[1]
    # The unpacked images are large, and their mounts have ended only now.
    for images in directory.glob("tests/*/lib/containerd"):
        shutil.rmtree(images, ignore_errors=True)
    return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).absolute(), sys.argv[2:]))
