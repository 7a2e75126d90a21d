"""A hidden subcommand of `celery`, which loads those of all packages. So `celery -b ottla://...` needs no `-A`.

kombu has no entry point for transports.
"""

import click

command = click.Command("ottla", hidden=True, help="Does nothing. Loading it teaches Celery the scheme ottla://.")
