# The built-in rules would download rules_cc and rules_java.
def _script(ctx):
    declare = ctx.actions.declare_directory if ctx.attr.directory else ctx.actions.declare_file
    out = declare(ctx.label.name)
    ctx.actions.run_shell(
        inputs = ctx.files.srcs,
        outputs = [out],
        command = 'echo %s >>"$RUNS"; %s' % (ctx.label.name, ctx.attr.command),
        arguments = [out.path] + [f.path for f in ctx.files.srcs],
        use_default_shell_env = True,
    )
    return DefaultInfo(files = depset([out]))

script = rule(
    _script,
    attrs = {"srcs": attr.label_list(allow_files = True), "command": attr.string(), "directory": attr.bool()},
)
