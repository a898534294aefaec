"""`blumfeld apply` and `blumfeld export`."""

from pathlib import Path

import click

from cli.options import HELP_OPTIONS, format_option, stacked, target_options
from cli.schema.options import registry_options
from tools.declared.model import SECTIONS
from tools.registry_target import RegistryTarget

_shared_options = stacked(
    click.argument("file", type=click.Path(dir_okay=False, path_type=Path)),
    click.option(
        "--skip",
        "skipped",
        multiple=True,
        type=click.Choice(SECTIONS),
        help="Leave out a section; may be repeated.",
    ),
    format_option("text", "json"),
    target_options,
    registry_options,
)


@click.command(context_settings=HELP_OPTIONS)
@click.option("--check", is_flag=True, help="Only show the plan. Exit with 14 if the cluster differs from FILE.")
@click.option(
    "--confirm",
    "confirmed",
    multiple=True,
    metavar="STEP",
    help="Confirm a step, as the plan names it; may be repeated.",
)
@_shared_options
def apply(
    file: Path, check: bool, confirmed: tuple[str, ...], skipped: tuple[str, ...], style: str, registry: RegistryTarget
) -> None:
    """Give a cluster the topics, services, queues and subjects of a YAML file.

    Everything is validated before the first change. No topic, subject or user is deleted. A step that can lose
    records, move keys, remove a permission or change a password needs a confirmation.

    \b
      blumfeld apply blumfeld.yaml --check
      blumfeld apply blumfeld.yaml
      blumfeld apply blumfeld.yaml --confirm orders/partitions=12
    """
    from cli.apply import run

    if check and confirmed:
        raise click.UsageError("--check changes nothing, so there is nothing to confirm -> omit one of the options")
    run.apply(file, registry, skipped=skipped, confirmed=confirmed, is_check=check, style=style)


@click.command(context_settings=HELP_OPTIONS)
@_shared_options
def export(file: Path, skipped: tuple[str, ...], style: str, registry: RegistryTarget) -> None:
    """Write the topics, services, queues and subjects of a cluster into a new file for `apply`.

    The schemas go into a directory beside FILE. Passwords cannot be read, so the file names a variable for each.
    """
    from cli.apply import run

    run.export(file, registry, skipped=skipped, style=style)
