//! iden3's container, read piece by piece: a key's file need not be in memory as a whole.

use std::borrow::Cow;
use std::fs::File;

use super::reader::Reader;
use crate::edge::{Fault, Kind, Outcome};

/// Where the bytes are.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// In memory.
    Bytes(&'a [u8]),
    /// In a regular file.
    File(&'a File),
}

/// What is left of a part of a source. Lengths are checked before anything is read (threat Z22).
#[derive(Clone, Copy)]
pub struct Part<'a> {
    source: Source<'a>,
    name: &'static str,
    at: usize,
    left: usize,
}

/// Fills the buffer from this offset. Several threads may read one file at the same time.
#[cfg(unix)]
fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> std::io::Result<()> {
    use std::os::unix::fs::FileExt;

    file.read_exact_at(buffer, offset)
}

/// Fills the buffer from this offset. Windows only has a call that may read fewer bytes.
#[cfg(windows)]
fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> std::io::Result<()> {
    use std::os::windows::fs::FileExt;

    let mut filled = 0;
    while let Some(rest @ [_, ..]) = buffer.get_mut(filled..) {
        match file.seek_read(rest, offset + filled as u64)? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            count => filled += count,
        }
    }
    Ok(())
}

fn unreadable(name: &str, error: &std::io::Error) -> Fault {
    Fault::input(format!("{name}: cannot be read: {error}"))
}

impl<'a> Part<'a> {
    /// All of a source.
    pub fn new(name: &'static str, source: Source<'a>) -> Outcome<Self> {
        let left = match source {
            Source::Bytes(raw) => raw.len(),
            Source::File(file) => {
                let about = file.metadata().map_err(|error| unreadable(name, &error))?;
                usize::try_from(about.len()).unwrap_or(usize::MAX)
            }
        };
        let at = 0;
        Ok(Self {
            source,
            name,
            at,
            left,
        })
    }

    /// Bytes not yet read.
    pub fn left(&self) -> usize {
        self.left
    }

    fn fault(&self, kind: Kind, text: String) -> Fault {
        Reader::new(self.name, &[]).fault_of(kind, text)
    }

    /// The next `count` bytes, not yet read.
    pub fn split(&mut self, count: usize) -> Outcome<Self> {
        let cut = || self.fault(Kind::Truncated, format!("{count} bytes expected"));
        let left = self.left.checked_sub(count).ok_or_else(cut)?;
        let head = Self {
            left: count,
            ..*self
        };
        (self.at, self.left) = (self.at + count, left);
        Ok(head)
    }

    /// Reads the next `count` bytes, all of which `read` must take.
    pub fn read<T>(
        &mut self,
        count: usize,
        read: impl FnOnce(&mut Reader<'_>) -> Outcome<T>,
    ) -> Outcome<T> {
        let at = self.split(count)?.at;
        let raw = match self.source {
            Source::Bytes(raw) => Cow::Borrowed(raw.get(at..at + count).unwrap_or_default()),
            Source::File(file) => {
                let mut raw = vec![0; count];
                let done = read_exact_at(file, &mut raw, at as u64);
                done.map_err(|error| unreadable(self.name, &error))?;
                Cow::Owned(raw)
            }
        };
        let mut reader = Reader::new(self.name, &raw);
        let found = read(&mut reader)?;
        reader.end().map(|()| found)
    }

    /// Refuses unless exactly so many bytes are left.
    pub fn holds(mut self, count: usize) -> Outcome<()> {
        self.split(count)?;
        if self.left == 0 {
            return Ok(());
        }
        let text = format!("{} bytes left after the end", self.left);
        Err(self.fault(Kind::TrailingBytes, text))
    }

    /// Magic, version, and sections of which each kind occurs once. A kind is its section's index.
    pub fn sections(mut self, magic: &[u8; 4], version: u32, kinds: u32) -> Outcome<Sections<'a>> {
        let wrong = |part: &Self, text| Err(part.fault(Kind::DecodeError, text));
        if !self.read(4, |raw| Ok(raw.take(4)? == magic))? {
            return wrong(&self, "wrong magic".to_owned());
        }
        let found = self.read(4, |raw| raw.u32())?;
        if found != version {
            return wrong(&self, format!("version {found}, expected {version}"));
        }
        let mut sections = vec![None; kinds as usize + 1];
        for _ in 0..self.read(4, |raw| raw.u32())? {
            let (kind, size) = (
                self.read(4, |raw| raw.u32())?,
                self.read(8, |raw| raw.u64())?,
            );
            let Ok(body) = self.split(usize::try_from(size).unwrap_or(usize::MAX)) else {
                return Err(self.fault(Kind::Truncated, format!("section of {size} bytes")));
            };
            let Some(slot) = sections.get_mut(kind as usize) else {
                return wrong(&self, format!("section of kind {kind}"));
            };
            if slot.replace(body).is_some() {
                return wrong(&self, format!("two sections of kind {kind}"));
            }
        }
        self.holds(0)?;
        Ok(Sections(self.name, sections))
    }
}

/// The sections of a file, by kind.
pub struct Sections<'a>(&'static str, Vec<Option<Part<'a>>>);

impl<'a> Sections<'a> {
    /// The section of this kind, which must be there.
    pub fn required(&self, kind: usize) -> Outcome<Part<'a>> {
        let missing = || Reader::new(self.0, &[]).fault(format!("no section of kind {kind}"));
        self.1.get(kind).copied().flatten().ok_or_else(missing)
    }

    /// Readers of all sections, which must be those of these bytes.
    pub fn readers(&self, raw: &'a [u8]) -> Vec<Option<Reader<'a>>> {
        let reader =
            |part: Part<'a>| Some(Reader::new(self.0, raw.get(part.at..)?.get(..part.left)?));
        self.1.iter().map(|part| part.and_then(reader)).collect()
    }
}
