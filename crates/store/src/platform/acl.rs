//! Owner-only access on Windows.
//!
//! The access control list (ACL) admits this user, the file's owner and the system, and inherits
//! nothing. The first two differ for what an elevated process creates: the administrators own it.

use std::fs::File;
use std::io;
use std::os::windows::io::{AsRawHandle, FromRawHandle, OwnedHandle};
use std::path::Path;
use std::ptr::null_mut;

use windows_sys::Win32::Foundation::{GENERIC_READ, GENERIC_WRITE, INVALID_HANDLE_VALUE};
use windows_sys::Win32::Security::{
    ACL_REVISION, AddAccessAllowedAceEx, CONTAINER_INHERIT_ACE, CreateWellKnownSid,
    DACL_SECURITY_INFORMATION, GetTokenInformation, InitializeAcl, InitializeSecurityDescriptor,
    OBJECT_INHERIT_ACE, PSECURITY_DESCRIPTOR, SE_DACL_PROTECTED, SECURITY_ATTRIBUTES,
    SECURITY_DESCRIPTOR, SetFileSecurityW, SetSecurityDescriptorControl, SetSecurityDescriptorDacl,
    TOKEN_QUERY, TOKEN_USER, TokenUser, WinCreatorOwnerRightsSid, WinLocalSystemSid,
};
use windows_sys::Win32::Storage::FileSystem::{
    CREATE_NEW, CreateFileW, FILE_ALL_ACCESS, FILE_FLAG_OPEN_REPARSE_POINT, FILE_SHARE_DELETE,
    FILE_SHARE_READ, FILE_SHARE_WRITE,
};
use windows_sys::Win32::System::Threading::{GetCurrentProcess, OpenProcessToken};

use super::windows::{checked, wide};

/// An aligned buffer for three security identifiers of at most 68 bytes, with their headers.
type Buffer = [u64; 32];
const SIZE: u32 = size_of::<Buffer>() as u32;
const DESCRIPTOR_REVISION: u32 = 1;

/// Creates a file to read and write that is private from its creation.
pub(crate) fn create_new(path: &Path) -> io::Result<File> {
    let path = wide(path)?;
    with_descriptor(0, |descriptor| {
        let attributes = SECURITY_ATTRIBUTES {
            nLength: size_of::<SECURITY_ATTRIBUTES>() as u32,
            lpSecurityDescriptor: descriptor,
            bInheritHandle: 0,
        };
        // SAFETY: the path ends with a null, the descriptor is valid, and the handle is new.
        unsafe {
            let handle = CreateFileW(
                path.as_ptr(),
                GENERIC_READ | GENERIC_WRITE,
                FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE,
                &attributes,
                CREATE_NEW,
                FILE_FLAG_OPEN_REPARSE_POINT,
                null_mut(),
            );
            checked((handle != INVALID_HANDLE_VALUE).into())?;
            Ok(File::from_raw_handle(handle))
        }
    })
}

/// Makes a file private, or a directory and what is created in it from now on.
pub(crate) fn narrow(path: &Path) -> io::Result<()> {
    /// `ERROR_INVALID_FUNCTION`, `ERROR_WRITE_PROTECT` and `ERROR_NOT_SUPPORTED`.
    const CANNOT_BE_SET: [i32; 3] = [1, 19, 50];
    let name = wide(path)?;
    let is_device = String::from_utf16_lossy(&name).starts_with(r"\\.\");
    if is_device {
        return Ok(());
    }
    let inheritance = match path.is_dir() {
        true => OBJECT_INHERIT_ACE | CONTAINER_INHERIT_ACE,
        false => 0,
    };
    with_descriptor(inheritance, |descriptor| {
        // SAFETY: the path ends with a null, and the descriptor is valid.
        let set = unsafe { SetFileSecurityW(name.as_ptr(), DACL_SECURITY_INFORMATION, descriptor) };
        checked(set).or_else(|error| match error.raw_os_error() {
            Some(code) if CANNOT_BE_SET.contains(&code) => Ok(()),
            _ => Err(error),
        })
    })
}

/// Calls `apply` with a private security descriptor, which is valid during the call.
fn with_descriptor<T>(
    inheritance: u32,
    apply: impl FnOnce(PSECURITY_DESCRIPTOR) -> io::Result<T>,
) -> io::Result<T> {
    let mut list = private_list(inheritance)?;
    let mut descriptor = SECURITY_DESCRIPTOR::default();
    let descriptor = (&raw mut descriptor).cast();
    let protected = SE_DACL_PROTECTED;
    // SAFETY: the descriptor is writable, and the list that it refers to outlives it.
    unsafe {
        checked(InitializeSecurityDescriptor(
            descriptor,
            DESCRIPTOR_REVISION,
        ))?;
        checked(SetSecurityDescriptorDacl(
            descriptor,
            1,
            list.as_mut_ptr().cast(),
            0,
        ))?;
        checked(SetSecurityDescriptorControl(
            descriptor, protected, protected,
        ))?;
    }
    apply(descriptor)
}

fn private_list(inheritance: u32) -> io::Result<Buffer> {
    let mut list = Buffer::default();
    let mut scratch = Buffer::default();
    let acl = list.as_mut_ptr().cast();
    let found = scratch.as_mut_ptr().cast();
    // SAFETY: both buffers are aligned and have `SIZE` bytes. Each identifier is copied into the
    // list after the call that writes it has succeeded, and before the next.
    unsafe {
        let allow = |it| AddAccessAllowedAceEx(acl, ACL_REVISION, inheritance, FILE_ALL_ACCESS, it);
        checked(InitializeAcl(acl, SIZE, ACL_REVISION))?;
        let mut token = null_mut();
        checked(OpenProcessToken(
            GetCurrentProcess(),
            TOKEN_QUERY,
            &mut token,
        ))?;
        let token = OwnedHandle::from_raw_handle(token);
        checked(GetTokenInformation(
            token.as_raw_handle(),
            TokenUser,
            found,
            SIZE,
            &mut 0,
        ))?;
        checked(allow((*found.cast::<TOKEN_USER>()).User.Sid))?;
        for kind in [WinCreatorOwnerRightsSid, WinLocalSystemSid] {
            let mut size = SIZE;
            checked(CreateWellKnownSid(kind, null_mut(), found, &mut size))?;
            checked(allow(found))?;
        }
    }
    Ok(list)
}
