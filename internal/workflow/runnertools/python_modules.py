# Runs when the system's Python starts with -m. Debian and Ubuntu have pip and venv in packages of their own. If the
# module is one of those and is missing, this file has it installed, and starts Python again.
import os
import sys


def arguments():
    with open("/proc/self/cmdline", "rb") as file:
        return [os.fsdecode(word) for word in file.read().split(b"\0")[:-1]]


def is_missing(module):
    import importlib.util

    importlib.invalidate_caches()
    return importlib.util.find_spec("ensurepip" if module == "venv" else module) is None


def main():
    # A process without the shims, such as the script of a package, installs nothing.
    has_shims = any(entry.startswith(SHIMS + "/") for entry in os.get_exec_path())
    if not has_shims or os.path.realpath(sys.executable) != os.path.realpath("/usr/bin/python3"):
        return

    words = arguments()
    module = words[-len(sys.argv)]  # sys.argv is "-m" and the words after the module's name
    if module.startswith("-"):
        module = module.partition("m")[2]
    if module not in ("pip", "venv") or "--without-pip" in words or not is_missing(module):
        return

    import subprocess

    subprocess.call("@REQUEST@".split() + ["python3:" + module], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    if not is_missing(module):  # the installation may have updated Python itself
        os.execv(sys.executable, words)


main()
