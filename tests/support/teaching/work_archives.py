"""Presses "Download my work" and "Import work", on the site or in JupyterLab."""

import io
import zipfile

MANIFEST = {"superlearner-work.json": '{"version": 1}'}


def zipped(files, compression=zipfile.ZIP_DEFLATED) -> bytes:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", compression) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return content.getvalue()


def read_dialog(page) -> str:
    text = page.locator(".jp-Dialog-body").inner_text()
    page.locator(".jp-Dialog .jp-mod-accept").click()
    return text


def import_work(page, content: bytes) -> str:
    with page.expect_file_chooser() as chooser:
        page.get_by_role("button", name="Import work").click()
    chooser.value.set_files({"name": "work.zip", "mimeType": "application/zip", "buffer": content})
    return read_dialog(page)


def download_work(page) -> dict[str, bytes]:
    with page.expect_download() as download:
        page.get_by_role("button", name="Download my work").press("Enter")
    with zipfile.ZipFile(download.value.path()) as archive:
        return {name: archive.read(name) for name in archive.namelist()}
